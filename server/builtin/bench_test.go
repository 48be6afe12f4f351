package builtin

import "testing"

// BenchmarkExec measures the overhead of exec by running "true" on four slots.
func BenchmarkExec(b *testing.B) {
	n := startDefaultAgent(b)
	for range 4 {
		n.dispatchJob("exec", `{"argv":["true"]}`)
	}
	done := func() {
		for m := range n.fromAgent {
			if m.Result != nil {
				if m.Result.Error != nil {
					b.Fatal(m.Result.Error)
				}
				return
			}
		}
	}
	for b.Loop() {
		done()
		n.dispatchJob("exec", `{"argv":["true"]}`)
	}
	for range 4 {
		done()
	}
}
