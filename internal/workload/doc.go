// Package workload is the load driver of `orrery bench` and scripts/bench/peers. It knows nothing about the
// system that it measures. A Driver sends requests, Measure takes a sample at each end of the measured
// interval, a Histogram records latencies, and a Generator makes the content of jobs.
//
// There are two kinds of load:
//
//   - In a closed loop, each caller sends a request when the previous response arrives. This finds
//     the maximum throughput, but hides queueing delay.
//   - In an open loop (Config.Rate), requests are due at fixed times. The latency of a late request
//     is measured from its due time, so an overloaded system shows growing latencies.
//
// Payloads and results are random base64 text, which is how JSON carries compressed or encrypted
// data. They contain no repetition, and no compressor can reduce them below 75% of their size.
package workload
