// Package jobspans is the leader service that follows the event feed and records the spans of jobs,
// their waits and their attempts. It runs only if tracing is enabled. Package internal/telemetry/tracing defines
// the spans.
package jobspans
