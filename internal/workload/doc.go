// Package workload generates job content for benchmarks and tests: payloads, results, idempotency
// keys and log lines. All of it is in workload.go.
//
// Payloads and results are random base64 text, which is how JSON carries compressed or encrypted
// data. They contain no repetition, and no compressor can reduce them below 75% of their size.
package workload
