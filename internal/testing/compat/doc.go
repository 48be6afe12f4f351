// Package compat contains only tests, which check that this build is compatible with earlier
// releases. See docs/internals/compatibility.md.
//
//   - formats_test.go: released fields, numbers and names stay, and new ones need a new version
//   - log_test.go: each release's frozen logs produce the recorded hashes
//   - data_test.go: each release's data directory, backups and outbox load, and their work resumes
//   - version2_work_test.go: the unfinished work that uses what cluster version 2 stores
//   - prerelease_test.go: the cases that are particular to data from before version 0.1.0
//   - history_test.go: no fixture has changed since it was committed
//   - freeze_test.go and freeze_logs_test.go: generating those fixtures
//   - rolling_test.go: a rolling upgrade and a rollback under load
//   - agent_process_test.go: the agent that runs the previous version during that upgrade
package compat
