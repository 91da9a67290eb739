# meta/argument_specs.yml describes all variables.
heartprobe_agent_version: "*"
heartprobe_agent_format: auto
heartprobe_agent_program: auto
heartprobe_agent_previous_key: ""
heartprobe_agent_services: []
heartprobe_agent_config: {}
