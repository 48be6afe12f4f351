// Package deploy holds configuration files for running Orrery in production, and their tests.
//
//   - systemd/: units for a node and an agent
//   - packages/: the installation scripts of the deb and rpm packages
//   - container/: the container image, which scripts/release/image.sh builds
//   - compose/: a three-node cluster and a single node for Docker Compose
//   - helm/: a chart for Kubernetes
//   - create-keys.sh: generates the keys for the Compose file and the chart
//   - prometheus/: a scrape configuration and alert rules
//   - grafana/: a dashboard
package deploy
