package server

import (
	"context"
	"crypto/rand"
	"io"
	"sync"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// inputs are what callers of this node send to agents of other nodes, until those fetch it.
type inputs struct {
	mu  sync.Mutex
	all map[string]*agentconn.InputReader
}

// add returns the name under which another node can take r.
func (l *inputs) add(r *agentconn.InputReader) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.all == nil {
		l.all = make(map[string]*agentconn.InputReader)
	}
	id := rand.Text()
	l.all[id] = r
	return id
}

// take returns the reader of that name once; after that, and when there is none, nil.
func (l *inputs) take(id string) *agentconn.InputReader {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.all[id]
	delete(l.all, id)
	return r
}

// serveInput sends what a caller of this node sends to the node whose agents answer.
func (r *relay) serveInput(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	in := r.inputs.take(string(body))
	if in == nil {
		return job.Errorf(job.NotFound, "call_not_found", "the call has ended")
	}
	for {
		c, err := in.Next(ctx)
		if err == io.EOF { //nolint:errorlint // Next returns io.EOF itself
			return nil
		}
		if err != nil {
			return err
		}
		b, err := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{{Chunk: &c}})
		if err != nil {
			return err
		}
		if err := send(b); err != nil {
			return err
		}
	}
}

// fetchInput fills in with what a caller of another node sends, once an agent wants it. When that
// breaks off it ends the call.
func (r *relay) fetchInput(ctx context.Context, node, id string, in *agentconn.Input, end context.CancelCauseFunc) {
	if in.Wanted(ctx) != nil {
		return
	}
	for b, err := range r.mesh.Stream(ctx, node, methodInput, []byte(id)) {
		if err != nil {
			end(err)
			return
		}
		msgs, err := wire.DecodeFrame(wire.Msgpack, b, relayLimits())
		if err != nil {
			end(err)
			return
		}
		for i := range msgs {
			if c := msgs[i].Chunk; c != nil && in.Put(ctx, *c) != nil {
				return
			}
		}
	}
	in.End()
}
