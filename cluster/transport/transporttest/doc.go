// Package transporttest provides an in-memory network for tests of the Raft transport.
package transporttest
