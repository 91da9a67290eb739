# The module refuses a package that conflicts with an installed one. The key, the configuration and the enabled units stay.
- name: Remove the other package
  ansible.builtin.apt:
    name: "{{ 'heartprobe' if heartprobe_agent_chosen == 'heartprobe-agent' else 'heartprobe-agent' }}"
    state: absent
  when: heartprobe_agent_program != 'auto'

# An upgrade restarts the agent, which announces that to the monitors.
- name: Install the Debian package
  ansible.builtin.apt:
    deb: "{{ heartprobe_agent_copy }}"
