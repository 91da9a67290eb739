- name: Look for an installed program
  ansible.builtin.stat:
    path: /usr/bin/heartprobe
    get_checksum: false
  register: heartprobe_agent_installed

- name: Find the package
  ansible.builtin.assert:
    that: heartprobe_agent_found | length == 1
    fail_msg: >-
      {{ heartprobe_agent_found | length }} files match {{ heartprobe_agent_pattern }}. Build one with `cargo xtask package`,
      or choose one with heartprobe_agent_version.
    quiet: true

- name: Copy the package
  ansible.builtin.copy:
    src: "{{ heartprobe_agent_found[0] }}"
    dest: "{{ heartprobe_agent_copy }}"
    mode: "0644"
  register: heartprobe_agent_package

- name: Install it
  ansible.builtin.include_tasks: "{{ heartprobe_agent_format }}.yml"
  # A dry run has not copied the package.
  when: not (ansible_check_mode and heartprobe_agent_package is changed)

- name: Install the fleet's key
  ansible.builtin.copy:
    src: "{{ item.source }}"
    dest: /etc/heartprobe/{{ item.name }}
    owner: heartprobe
    group: heartprobe
    mode: "0400"
  loop:
    - {name: key, source: "{{ heartprobe_agent_key }}"}
    - {name: previous-key, source: "{{ heartprobe_agent_previous_key }}"}
  when: item.source | length > 0
  diff: false
  notify: Reload the agent

- name: Configure the agent
  ansible.builtin.copy:
    content: "# Written by Ansible.\n{{ heartprobe_agent_base | combine(heartprobe_agent_config) | to_nice_yaml(indent=2) }}"
    dest: /etc/heartprobe/agent.yml
    mode: "0644"
    # 2 is an invalid file. A service that is down, or a monitor that does not know the host yet, is no reason to stop.
    validate: sh -c 'heartprobe agent --check --config.file "$0"; test $? -le 1' %s
  notify: Reload the agent

- name: Start the agent
  ansible.builtin.systemd:
    name: heartprobe-agent
    enabled: true
    state: started
  register: heartprobe_agent_start
  when: not (ansible_check_mode and heartprobe_agent_package is changed)
