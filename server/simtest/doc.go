// Package simtest runs whole clusters in virtual time, for Orrery's own tests. It is not a
// supported API; applications use package servertest.
//
// The nodes, agents and clients are real, with Raft, gossip, TLS and files on disk. Only the clock
// (testing/synctest) and the network (package nettest) are simulated, so a test can use the default
// timeouts, and a slow machine cannot make it fail.
//
//	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
//		c.Start(3)
//		c.Leader().Crash()
//		_, err := c.Client().Submit(t.Context(), api.Submission{Type: "echo"})
//		…
//	})
//
// The clock advances only when every goroutine is blocked on a channel, a timer or the simulated
// network. A test that hangs usually has a goroutine that waits for a mutex or a real socket.
//
// cluster.go sets up a test, node.go starts and crashes nodes, and agent.go runs agents.
package simtest
