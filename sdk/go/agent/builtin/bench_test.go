package builtin

import "testing"

// BenchmarkExec runs a command that does nothing, with four slots.
func BenchmarkExec(b *testing.B) {
	n := startDefaultAgent(b)
	for range 4 {
		n.submit("exec", `{"argv":["true"]}`)
	}
	done := func() {
		for m := range n.received {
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
		n.submit("exec", `{"argv":["true"]}`)
	}
	for range 4 {
		done()
	}
}
