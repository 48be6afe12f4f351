// Package deploy holds configuration files for running Orrery in production, and their tests.
//
//   - systemd/: units for a node and an agent
//   - packages/: the installation scripts of the deb and rpm packages
//   - prometheus/: a scrape configuration and alert rules
//   - grafana/: a dashboard
package deploy
