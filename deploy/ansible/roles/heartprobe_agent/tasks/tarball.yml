# Compares with what is installed, so that a run that was interrupted is completed.
- name: Unpack the program, the units and their user
  ansible.builtin.unarchive:
    src: "{{ heartprobe_agent_copy }}"
    remote_src: true
    dest: /
    extra_opts: [--strip-components=1, --no-overwrite-dir, --wildcards]
    include: ["*/usr/bin/heartprobe*", "*/usr/lib/systemd/system/*.service", "*/usr/lib/sysusers.d/heartprobe.conf"]
  notify: Restart the agent

- name: Create the user
  ansible.builtin.command: systemd-sysusers heartprobe.conf
  register: heartprobe_agent_user
  changed_when: "'Creating' in heartprobe_agent_user.stderr"

- name: Create the folder of the configuration
  ansible.builtin.file:
    path: /etc/heartprobe
    state: directory
    mode: "0755"
