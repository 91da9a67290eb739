# An upgrade restarts the agent, which announces that to the monitors.
- name: Install the Debian package
  ansible.builtin.apt:
    deb: "{{ heartprobe_agent_copy }}"
