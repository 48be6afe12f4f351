package api

import "github.com/orrery-io/orrery/api/job"

// AuditList is the response to GET /v1/audit.
type AuditList struct {
	Entries    []*job.AuditEntry `json:"entries" doc:"The entries, newest first."`
	NextCursor string            `json:"next_cursor,omitempty" doc:"The cursor for the next page. Omitted on the last page."`
}
