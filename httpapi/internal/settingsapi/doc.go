// Package settingsapi serves the configuration of the cluster.
//
// Main files:
//
//   - settings.go: settings that operators can change
//   - system_limits.go: fixed limits
package settingsapi
