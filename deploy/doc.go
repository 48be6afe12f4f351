// Package deploy holds configuration files for running Orrery in production, and their tests.
//
//   - prometheus/: a scrape configuration and alert rules
//   - grafana/: a dashboard
package deploy
