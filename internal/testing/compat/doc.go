// Package compat contains only tests, which check that this build is compatible with earlier
// releases. See docs/internals/compatibility.md.
//
//   - formats_test.go: the declarations of commands, rows and node messages change only with a
//     new version
//   - log_test.go: each release's frozen logs produce the recorded hashes
//   - data_test.go: each release's data directory and backup load, and their unfinished work resumes
//   - freeze_test.go: generating those fixtures
//   - rolling_test.go: a rolling upgrade and a rollback under load
//   - agent_process_test.go: the agent that runs the previous version during that upgrade
package compat
