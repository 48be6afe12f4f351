// Package auditapi serves the audit log at /v1/audit.
//
//   - audit.go: listing and exporting entries
package auditapi
