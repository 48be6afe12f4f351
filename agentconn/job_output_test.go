package agentconn

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestLossyReaderReceivesOutputWhileBufferIsFull(t *testing.T) {
	s, _ := newDetachedSession(wire.Msgpack)
	s.hub.jobOutputs.maxTotalBytes = outputOverheadBytes
	r := s.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2, Lossy: true, AttemptEnded: true})
	s.bufferOutput(attemptKey{1, 2}, 0, wire.Chunk{Bytes: []byte("word")})
	if c, err := r.Next(t.Context()); string(c.Bytes) != "word" || len(r.output.chunks) != 0 {
		t.Errorf("got %q, %v and %d retained chunks; want the output to be read and then discarded", c.Bytes, err, len(r.output.chunks))
	}
}

func TestReaderLearnsThatAgentLeftBeforeAnyOutput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newHubFixture(t)
		a, env := f.connect(t, wire.Msgpack, "a")
		f.assignAttempts(t, a, env, wire.AssignedAttempt{Job: 1, Fence: 2})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		r := f.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2})
		a.conn.CloseNow()
		for range 2 { // the reader may retry before the agent has reached another node
			if _, err := r.Next(ctx); err == nil || ctx.Err() != nil {
				t.Errorf("got %v, want agent_gone", err)
			}
			r.Close()
			r = f.hub.NewOutputReader(OutputOptions{Job: 1, Fence: 2})
		}
	})
}
