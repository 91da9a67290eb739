heartprobe_agent_names:
  deb: "heartprobe_{{ heartprobe_agent_version }}-*_{{ ansible_facts.architecture | replace('x86_64', 'amd64') | replace('aarch64', 'arm64') }}.deb"
  tarball: "heartprobe-{{ heartprobe_agent_version }}-{{ ansible_facts.architecture }}.tar.gz"
heartprobe_agent_pattern: "{{ heartprobe_agent_packages }}/{{ heartprobe_agent_names[heartprobe_agent_format] }}"
heartprobe_agent_found: "{{ query('ansible.builtin.fileglob', heartprobe_agent_pattern) }}"
heartprobe_agent_copy: "/var/cache/heartprobe.{{ 'deb' if heartprobe_agent_format == 'deb' else 'tar.gz' }}"
heartprobe_agent_base:
  keys: "{{ {'current': '/etc/heartprobe/key'} | combine({'previous': '/etc/heartprobe/previous-key'} if heartprobe_agent_previous_key else {}) }}"
  host: "{{ inventory_hostname }}"
  monitors: "{{ heartprobe_agent_monitors }}"
  services: "{{ heartprobe_agent_services }}"
