// Package agenttest executes handlers in tests, without a node: a real agent runs the
// handler, over a connection in memory, and what it tells is gathered as a cluster would
// record it.
//
//	func TestSend(t *testing.T) {
//		got := agenttest.Run(t, send, agenttest.Job{Payload: Email{To: "ada@example.org"}})
//		if got.State != "completed" {
//			t.Fatalf("%+v", got)
//		}
//		receipt, err := agenttest.Result[Receipt](got)
//		…
//	}
//
// Start gives more: it returns while the handler runs, to cancel the job, end its lease,
// take it away or stop the agent. StartAgent takes whatever can be registered with an
// agent: middleware, the handlers of package builtin, several handlers.
//
// With Job.IsCall the handler answers a call, and Outcome.Parts is what it sends before.
//
// Everything works inside a bubble of testing/synctest, where timeouts and leases cost no
// time.
package agenttest
