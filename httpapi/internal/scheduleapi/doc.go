// Package scheduleapi serves schedules.
//
// Main files:
//
//   - read.go: get, list, upcoming ticks and tick history
//   - write.go, patch.go: create, replace, patch and delete
//   - actions.go: run now, pause and resume
//   - filter.go, failing.go, timeline.go, maintenance.go: selects, charts and pauses many schedules
//   - backfill.go, preview.go: past ticks and dry runs
//   - decode.go, admit.go: decodes and validates a definition
//   - view.go: the response, with its warnings
package scheduleapi
