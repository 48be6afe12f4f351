// Package chaos tests Orrery's guarantees with real processes. It starts nodes and agents, injects
// process, network, disk and clock faults while clients use the cluster, and then checks the
// invariants from the outside.
//
// The package contains only tests. scripts/chaos.sh runs the suite; a plain go test runs only the
// unit tests of the checkers.
//
//	seed ──▶ fault plan ──────────────────────┐
//	                                          ▼
//	clients ── proxies ──▶ nodes (orrery server, each on its own disk) ◀── proxies ── agents
//	   │                      ▲  proxies between each pair of nodes               │
//	   ▼                      │                                                   ▼
//	history                 watcher: terms, applied index, event feed    executions, fenced resource
//	   └──────────────────────────────┬───────────────────────────────────────────┘
//	                                  ▼
//	                              invariants
//
// The seed determines which faults occur and in which order, but not the operating system's
// scheduling. A failure may therefore not repeat, so the history of a failed run is kept.
//
// As root on Linux, each node gets a small file system that can be frozen, filled, or made to lose
// its unsynced writes, and the suite runs in its own namespaces so that it leaves nothing behind.
// Without root, the suite skips those faults and reports that.
//
// The main files are:
//
//	run_test.go       one run, from startup to the last check
//	harness_test.go   the state of a run; node_test.go starts the nodes
//	access_test.go    TLS, the workloads' roles and the agents' join token
//	faults*_test.go   the faults
//	history_test.go   the list of invariants
//	check_*_test.go   the checkers; checkers*_test.go has their unit tests
//	agent_test.go     the agent processes
//	sdk_*_test.go     a separate run for the Python and Node.js agents in testdata
//	trees_test.go     a separate run for child jobs, with agents in all three languages
//	push*_test.go     a separate run for push delivery through nginx
//	backup_test.go    a separate run for continuous backup
//	power*_test.go    a separate run for power loss
//	proxy_test.go     the network, with netns_test.go
//
// Most other files contain one workload each, such as jobs_test.go and schedules_test.go.
package chaos
