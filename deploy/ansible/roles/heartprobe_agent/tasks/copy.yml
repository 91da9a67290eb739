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
