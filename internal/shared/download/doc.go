// Package download fetches a file with a known digest over HTTP, and resumes after interruptions.
// The client uses it for artifacts, and the exec handler for URLs. The code is in download.go.
package download
