# The manual as a searchable site: `mkdocs serve`, or `mkdocs build` for target/manual.
site_name: heartprobe
site_dir: target/manual
theme:
  name: readthedocs
  # It would load a script from another server.
  highlightjs: false
hooks: [xtask/mkdocs_hooks.py]

# A broken link, or a document that is missing below, fails the build.
strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

nav:
  - README.md
  - Start:
      - trying.md
      - getting-started.md
      - install.md
      - concepts.md
      - timing.md
  - Guides:
      - guides/hosts.md
      - guides/probes.md
      - guides/prometheus.md
      - guides/chat.md
      - guides/sites.md
      - guides/fewer-alerts.md
      - guides/maintenance.md
      - guides/agent.md
      - guides/keys.md
      - guides/jobs.md
      - guides/delay.md
      - guides/actions.md
      - guides/cluster.md
      - guides/kubernetes.md
      - guides/migrating.md
  - Operations:
      - operating.md
      - runbooks.md
      - troubleshooting.md
      - sizing.md
      - drivers.md
      - simulate.md
      - security.md
      - upgrading.md
  - Reference:
      - configuration.md
      - commands.md
      - metrics.md
      - api.md
      - wire.md
      - verdicts.md
      - incidents.md
      - routine.md
      - maintenance.md
      - unwatched.md
      - alerting.md
      - probes.md
      - certificates.md
      - agent.md
      - jobs.md
      - loss.md
      - mesh.md
      - actions.md
      - cluster.md
      - archive.md
      - reports.md
      - migrating.md
      - packages.md
      - kubernetes.md
      - storage.md
      - threats.md
      - performance.md
      - reliability.md
  - Internals:
      - internals/architecture.md
      - internals/principles.md
      - internals/formats.md
      - internals/benchmarks.md
      - internals/simulator.md
      - internals/failure-tests.md
      - internals/kernel-tests.md
      - internals/releasing.md
