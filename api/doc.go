// Package api defines the request and response bodies of Orrery's HTTP API. The server, the Go
// client and the OpenAPI document all use these types.
//
// The json tags define the wire format. The doc, enum, example and limit tags become the OpenAPI
// document. Value types and the resources that responses embed are in package job.
//
// Most request fields use time.Duration and time.Time. Responses, the Timeout of a call and all
// structs of package job, including [job.Rate] inside a request, use [job.Duration] and [job.Time],
// which count milliseconds. Write job.Minute or job.DurationOf(d): the conversion
// job.Duration(time.Minute) compiles, but means almost two years. To convert back, use their
// Duration and Time methods.
//
// There is one file for each area of the API. In addition:
//
//   - submission.go defines [Submission], the single list of the fields that a new job can have.
//   - json.go encodes the durations in requests as strings such as "1h30m".
//   - errors.go defines [Problem], the body of error responses.
package api
