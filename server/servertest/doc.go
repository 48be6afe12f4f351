// Package servertest runs a node for tests of programs that use Orrery: a real one, with
// everything that a cluster does, in this process and a temporary folder.
//
//	func TestCheckout(t *testing.T) {
//		node := servertest.Start(t)
//		node.Agent(func(a *agent.Agent) { agent.Handle(a, "order.ship", ship) })
//
//		shop := shop.New(node.URL)
//		…
//		for j, err := range node.List(t.Context(), client.ListOptions{}) {
//			…
//		}
//	}
//
// A node starts in some hundredths of a second, so each test can have its own. A handler
// alone is tested with package agenttest, which needs no node.
//
// The package brings the whole server along: import it in tests only.
package servertest
