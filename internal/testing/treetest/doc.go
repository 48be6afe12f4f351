// Package treetest generates random trees of child jobs, and checks that the jobs of a tree ended as
// they could have in an uninterrupted run.
//
// A tree is a [Program] for the handler that docs/reference/agent-conformance.md specifies. A test
// submits it as a job of type [JobType], delivers each job's [Signals] until all jobs have finished,
// and calls [Check]. Package server/stepstest has the Go handler.
package treetest
