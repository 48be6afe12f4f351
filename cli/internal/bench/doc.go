// Package bench implements `orrery bench`. It measures a running cluster from the outside, with the
// Go SDK's clients and agents.
//
// Run submits jobs to its own queue, takes a sample at each end of the measured interval, drains the
// queue and checks its count against the cluster's. Package workload drives the load.
package bench
