package agent

import (
	"testing"

	"github.com/orrery-io/orrery/internal/wire"
)

func TestOutgoing_a_result_follows_the_output_of_its_job(t *testing.T) {
	o := newOutgoing()
	o.begin(nil)
	for range 3 { // each leaves room in its frame for a result, and none for the next part
		o.send(wire.Message{Chunk: &wire.Chunk{Job: 1, Fence: 10, Bytes: make([]byte, wire.SoftFrame*2/3)}})
	}
	for _, r := range []*wire.Result{{Job: 2, Fence: 10, Sent: 1}, {Job: 1, Fence: 10, Sent: 1}} {
		at := &attempt{out: o}
		at.result = r
		o.report(at)
	}
	var kinds []string
	for f := new(frame); o.next(f); {
		for _, m := range f.msgs {
			kinds = append(kinds, m.Kind().String())
		}
	}
	expectAll(t, "messages", kinds, "chunk", "result", "chunk", "chunk", "result")
}
