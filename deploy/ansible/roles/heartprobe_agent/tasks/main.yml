- name: Look for an installed program
  ansible.builtin.stat:
    path: /usr/bin/heartprobe
    get_checksum: false
  register: heartprobe_agent_installed

- name: Ask whether a package has installed it
  ansible.builtin.command: dpkg-query --search /usr/bin/heartprobe
  register: heartprobe_agent_owner
  changed_when: false
  failed_when: false
  check_mode: false
  when: ansible_facts.os_family == 'Debian'

- name: Choose the format
  ansible.builtin.set_fact:
    heartprobe_agent_chosen_format: >-
      {{ heartprobe_agent_format if heartprobe_agent_format != 'auto'
      else 'tarball' if ansible_facts.os_family != 'Debian'
      else 'tarball' if heartprobe_agent_installed.stat.exists and heartprobe_agent_owner.rc != 0
      and query('ansible.builtin.fileglob', heartprobe_agent_packages ~ '/' ~ heartprobe_agent_current ~ heartprobe_agent_endings.tarball)
      else 'deb' }}

- name: Copy it
  ansible.builtin.include_tasks: copy.yml

- name: Check the host's glibc
  ansible.builtin.include_tasks: glibc.yml
  when: heartprobe_agent_chosen_format == 'deb' and not (ansible_check_mode and heartprobe_agent_package is changed)

- name: Install it
  ansible.builtin.include_tasks: "{{ heartprobe_agent_chosen_format }}.yml"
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
