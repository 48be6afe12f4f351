package record

import "strings"

// A large payload is cut out of its job's document and stored in the table job_payloads, so that a
// change to the job does not rewrite it. The column jobs.payload_at holds the offset of the cut.
// The checksum still covers the whole document, so a missing or wrong payload is detected. See
// docs/decisions/0041-write-amplification.md.

// MinSeparatePayloadBytes is the size of the smallest payload that is stored outside its job's row.
const MinSeparatePayloadBytes = 8 << 10

// JobDocSQL is the result column for a job's document with the payload put back.
const JobDocSQL = `CASE WHEN payload_at IS NULL THEN doc ELSE CAST(substr(doc, 1, payload_at) ||
	coalesce((SELECT payload FROM job_payloads WHERE job = jobs.id), '') || substr(doc, payload_at + 1) AS BLOB) END AS doc`

// WithJobPayloads makes a query that contains "doc FROM jobs" return whole documents. Every query
// that reads job documents must use this function or JobDocSQL.
func WithJobPayloads(query string) string {
	return strings.Replace(query, " doc FROM jobs", " "+JobDocSQL+" FROM jobs", 1)
}
