// Package watchapi lets a browser follow one job or run with a watch token.
//
// tokens.go issues and revokes tokens, and grant.go checks a token for as long as it is in use.
// stream.go serves the events, and job.go follows a job's output across its attempts.
package watchapi
