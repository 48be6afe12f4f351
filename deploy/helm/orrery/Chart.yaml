apiVersion: v2
name: orrery
description: A highly available Orrery cluster and its agents
home: https://github.com/orrery-io/orrery
sources:
  - https://github.com/orrery-io/orrery
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.30.0-0"
