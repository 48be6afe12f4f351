// Package demo implements `orrery demo`. The demo submits one job per file to compute the file's
// hash. Halfway through, it kills the agent and starts a new agent. It then checks that every job
// completes with the right result.
//
// The files are:
//   - demo.go: the scenario
//   - agent.go: the agent and its process
//   - files.go: finding the files to hash
//   - report.go: submission, verification and output
package demo
