scrape_configs:
  - job_name: pods
    kubernetes_sd_configs: [{role: pod}]
