// Package api defines the request and response bodies of Orrery's HTTP API. The server, the Go
// client and the OpenAPI document all use these types.
//
// The json tags define the wire format. The doc, enum, example and limit tags become the OpenAPI
// document. Value types and the resources that responses embed are in package job.
//
// Requests use time.Duration and time.Time. Responses use job.Duration and job.Time, which have
// millisecond precision and convert with their Duration and Time methods.
//
// There is one file for each area of the API. In addition:
//
//   - submission.go defines [Submission], the single list of the fields that a new job can have.
//   - json.go encodes the durations in requests as strings such as "1h30m".
//   - errors.go defines [Problem], the body of error responses.
package api
