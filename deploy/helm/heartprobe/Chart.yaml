apiVersion: v2
name: heartprobe
description: Monitors that tell which hosts of a fleet are alive, and an agent on each node
type: application
# `heartprobe extract` and `cargo xtask package` put the program's version here.
version: 0.0.0
