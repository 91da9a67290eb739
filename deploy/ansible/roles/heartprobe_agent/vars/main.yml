# What follows the program's name in a file name. A version begins with a digit, so that `heartprobe-*` does not match `heartprobe-agent-*`.
heartprobe_agent_versions: "{{ '[0-9]*' if heartprobe_agent_version == '*' else heartprobe_agent_version }}"
heartprobe_agent_endings:
  deb: "_{{ heartprobe_agent_versions }}-*_{{ ansible_facts.architecture | replace('x86_64', 'amd64') | replace('aarch64', 'arm64') }}.deb"
  tarball: "-{{ heartprobe_agent_versions }}-{{ ansible_facts.architecture }}.tar.gz"
heartprobe_agent_ending: "{{ heartprobe_agent_endings[heartprobe_agent_chosen_format] }}"
# Where heartprobe-agent is installed, /usr/bin/heartprobe is a link to it.
heartprobe_agent_current: >-
  {{ 'heartprobe-agent' if heartprobe_agent_installed.stat.lnk_target | default('') | basename == 'heartprobe-agent' else 'heartprobe' }}
heartprobe_agent_chosen: >-
  {{ heartprobe_agent_program if heartprobe_agent_program != 'auto'
  else heartprobe_agent_current if heartprobe_agent_installed.stat.exists
  else 'heartprobe-agent' }}
heartprobe_agent_pattern: "{{ heartprobe_agent_packages }}/{{ heartprobe_agent_chosen }}{{ heartprobe_agent_ending }}"
heartprobe_agent_found: "{{ query('ansible.builtin.fileglob', heartprobe_agent_pattern) }}"
heartprobe_agent_copy: "/var/cache/heartprobe.{{ 'deb' if heartprobe_agent_chosen_format == 'deb' else 'tar.gz' }}"
heartprobe_agent_base:
  keys: "{{ {'current': '/etc/heartprobe/key'} | combine({'previous': '/etc/heartprobe/previous-key'} if heartprobe_agent_previous_key else {}) }}"
  host: "{{ inventory_hostname }}"
  monitors: "{{ heartprobe_agent_monitors }}"
  services: "{{ heartprobe_agent_services }}"
