// Package featuretest tests whole nodes and clusters, with one file for each feature. It has only tests.
//
// The directory has two harnesses. They share a test binary, because linking one is slow, and a file's
// package clause selects between them:
//
//   - featuretest_test runs nodes in virtual time with server/simtest. Most tests belong here. See
//     helpers_test.go and cluster_helpers_test.go.
//   - featuretest runs nodes in real time, for signals, disks, file descriptors, memory and benchmarks.
//     See process_child_test.go and process_cluster_test.go. Most of these tests need the long tag.
package featuretest
