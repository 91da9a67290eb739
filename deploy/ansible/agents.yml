# Installs the agent and the fleet's key: docs/install.md
#   ansible-playbook -i inventory agents.yml -e '{heartprobe_agent_packages: /srv/packages, heartprobe_agent_key: /srv/key,
#     heartprobe_agent_monitors: [mon-1.example.org]}'
- name: Install heartprobe's agent
  hosts: all
  become: true
  gather_subset: ["!all"]
  roles: [heartprobe_agent]
