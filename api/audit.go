package api

import "github.com/orrery-io/orrery/api/job"

// AuditList is the response to GET /v1/audit.
type AuditList struct {
	// Entries holds the entries, newest first.
	Entries []*job.AuditEntry `json:"entries"`
	// NextCursor is the cursor for the next page. Omitted on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}
