// Package demo implements `orrery demo`. It submits one job per file to compute its hash, kills the
// agent halfway through, starts another, and checks that every job completes with the right result.
//
// demo.go has the scenario, agent.go the agent and its process, tracker.go the tracking of jobs
// through the event feed, files.go the search for files, and report.go the submission, verification
// and output.
package demo
