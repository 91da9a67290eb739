global: {scrape_interval: 15s, evaluation_interval: 15s}
rule_files: [heartprobe.rules.yml]
scrape_configs:
  - job_name: heartprobe
    static_configs: [{targets: ["127.0.0.1:9862"]}]
