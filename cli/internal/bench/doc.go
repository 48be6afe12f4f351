// Package bench implements `orrery bench`. It measures a running cluster from the outside, with the
// Go SDK's clients and agents.
//
// Run submits jobs to its own queue, takes a sample at each end of the measured interval, drains the
// queue and checks its count against the cluster's. There are two kinds of load:
//
//   - In a closed loop, each connection sends a request when the previous response arrives. This
//     finds the maximum throughput, but hides queueing delay.
//   - In an open loop (Config.Rate), requests are due at fixed times. The latency of a late request
//     is measured from its due time, so an overloaded cluster shows growing latencies.
package bench
