argument_specs:
  main:
    short_description: Install heartprobe's agent and the fleet's key on hosts with systemd
    options:
      heartprobe_agent_packages:
        description: The folder on the controller with the files of `cargo xtask package`.
        type: path
        required: true
      heartprobe_agent_key:
        description: The file on the controller with the fleet's key. It may be encrypted by ansible-vault.
        type: path
        required: true
      heartprobe_agent_monitors:
        description: The addresses or names of all monitors.
        type: list
        elements: str
        required: true
      heartprobe_agent_services:
        description: The services of the host, as in agent.yml.
        type: list
        elements: dict
      heartprobe_agent_config:
        description: Other keys of agent.yml. By default `host` is the host's name in the inventory.
        type: dict
      heartprobe_agent_previous_key:
        description: A second key that is accepted during a key rotation.
        type: str
      heartprobe_agent_version:
        description: The version to install, if the folder has several.
        type: str
      heartprobe_agent_format:
        description: >-
          With `auto`, a host keeps the format that it has. A new host gets the package if it runs Debian or Ubuntu with a recent
          enough glibc, and otherwise the tarball, whose program resolves names only by /etc/hosts and DNS.
        type: str
        choices: [auto, deb, tarball]
      heartprobe_agent_program:
        description: >-
          The program to install. With `auto`, a host keeps the one that it has. A new host gets `heartprobe-agent`.
        type: str
        choices: [auto, heartprobe-agent, heartprobe]
