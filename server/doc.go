// Package server assembles and runs one Orrery node: the state machine, Raft, the leader's
// services, the agent hub and the HTTP API. Use it to embed a node in your own program.
//
// New validates the configuration and opens the data directory and the ports, so that it reports
// problems before anything runs. Run blocks until its context ends or a component fails.
//
// A data directory contains:
//
//	LOCK           held while a node runs, so that two nodes never share a directory
//	node.json      the node's identity and the layout version
//	bootstrap.json the state of the bootstrap protocol
//	db/            the state machine's database, by generation
//	raft/          the Raft log and votes
//	backups/       automatic backups
//	scratch/       temporary files, deleted at startup
//
// The package only connects components. Its main files are:
//
//	config.go  Config
//	server.go  Server, New and Close
//	wiring.go  the creation of each component
//	run.go     the startup and shutdown order, and readiness
//	leader.go  the services that run on the leader
//	memory.go  each component's share of the memory budget; disk.go connects the disk budget
//	admin.go   the adapter behind the API's cluster operations, such as draining
//
// The logic that belongs to a node as a whole is under internal/: datadir (locking, identity and
// data loss), peers (the cluster network and split-brain detection), httpserver, secrets, reload,
// fdbudget, localbackup and notify. Package server/recovery implements disaster recovery, and
// server/featuretest has this package's tests.
package server

//go:generate go test ./featuretest -run ^TestMetricsDocument$ -update
