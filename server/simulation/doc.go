// Package simulation holds the seeded simulation test. It has no code outside its tests.
//
// A seed expands to a list of operations: API requests for every resource, leader changes,
// partitions, crashes, restores and agent failures. An episode executes them in virtual time against
// three real nodes (package simtest) and records the committed entries. That log is then applied to
// replicas that flush, evict, crash and install snapshots at different points.
//
// Start reading at generate_test.go, episode_test.go, cluster_test.go and log_test.go, in that order.
// docs/internals/reliability.md explains how to run the test, how to replay a failure, and what to add for a
// new command or resource.
package simulation
