// Package agenttest runs job handlers in tests, without a cluster. A real agent executes the
// handler over an in-memory connection, and the package collects the result, logs and progress that
// a cluster would record.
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
// [Start] returns while the handler is still running, so that you can cancel the job, revoke it,
// let its lease expire or stop the agent. Use [StartAgent] to test middleware, several handlers or
// the handlers of package builtin.
//
// As on a cluster, the job is suspended at every sleep, wait, child step and backoff, and its handler is
// then replayed from the beginning, up to 1,000 times. A virtual clock skips the time in between. Set
// Job.Children to run a parent with real or fake children.
//
// Set Job.IsCall to invoke the handler as a call. Outcome.Parts holds the values that a job or call
// streamed.
//
// The package works inside a [testing/synctest] bubble, where timeouts and leases take no real
// time. Outside a bubble, the agent takes 50 ms for each suspension, or up to two seconds if the handler
// runs steps in several goroutines.
package agenttest
