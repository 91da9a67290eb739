# An agent that has just been started needs neither.
- name: Restart the agent
  ansible.builtin.systemd:
    name: heartprobe-agent
    daemon_reload: true
    state: restarted
  when: heartprobe_agent_start is not changed and not ansible_check_mode

- name: Reload the agent
  ansible.builtin.systemd:
    name: heartprobe-agent
    state: reloaded
  when: heartprobe_agent_start is not changed and not ansible_check_mode
