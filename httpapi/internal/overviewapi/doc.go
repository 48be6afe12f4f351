// Package overviewapi serves the dashboard's overview of a namespace.
//
// Main files:
//
//   - overview.go: recent activity, and the problems that need an operator
//   - approvals.go: finds runs that wait for an approval
package overviewapi
