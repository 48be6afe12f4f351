// Package transporttest builds Raft requests and snapshot data for tests of the transport.
package transporttest
