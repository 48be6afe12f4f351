// Package submission decodes job submissions. It also decodes job templates and job type defaults,
// which use the same fields. The list of fields is derived from api.Submission.
//
// Main files:
//
//   - submission.go: Submission, and its hash for idempotency keys
//   - fields.go: the field table
//   - limits.go, relations.go: nested objects such as concurrency and unique
//   - headers.go: the Idempotency-Key header
//   - template.go, type_defaults.go: templates and type defaults
package submission
