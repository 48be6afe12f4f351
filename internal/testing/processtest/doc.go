// Package processtest runs nodes and other programs as child processes on the local machine. The
// server and CLI tests, the chaos suite, the benchmark driver and the peer comparison share it.
// Tests in other languages use it through scripts/lib/cluster-plan.go. For a cluster inside the test's
// own process, use package clustertest.
package processtest
