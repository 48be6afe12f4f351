package agent

import (
	"testing"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestResultIsSentAfterJobOutput(t *testing.T) {
	q := newSendQueue()
	q.startSession(nil)
	for range 3 { // each chunk fills 2/3 of a frame, which leaves room for a result but not for another chunk
		q.queueControl(wire.Message{Chunk: &wire.Chunk{Job: 1, Fence: 10, Bytes: make([]byte, wire.TargetFrameSize*2/3)}})
	}
	for _, r := range []*wire.Result{{Job: 2, Fence: 10, TotalOutputBytes: 1}, {Job: 1, Fence: 10, TotalOutputBytes: 1}} {
		at := &attempt{sendQueue: q}
		at.result = r
		q.queueResult(at)
	}
	var kinds []string
	for f := new(frameBuilder); q.fillNextFrame(f); {
		for _, m := range f.msgs {
			kinds = append(kinds, m.Kind().String())
		}
	}
	expectSliceEqual(t, "messages", kinds, "chunk", "result", "chunk", "chunk", "result")
}
