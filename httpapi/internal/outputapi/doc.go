// Package outputapi serves the logs, events, output and results of jobs.
//
// Main files:
//
//   - logs.go: stored log lines
//   - log_follow.go: merges live and stored log lines
//   - job_events.go: the events of one job
//   - job_stream.go: state, logs, progress and output in one stream
//   - fetch.go: merges stored and live output
//   - blobs.go: raw payload, result and checkpoint
package outputapi
