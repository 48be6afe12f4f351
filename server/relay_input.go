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

// inputRegistry are what callers of this node send to agents of other nodes, until those fetch it.
type inputRegistry struct {
	mu   sync.Mutex
	byID map[string]*agentconn.CallInputReader
}

// add returns the name under which another node can take r.
func (l *inputRegistry) add(r *agentconn.CallInputReader) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byID == nil {
		l.byID = make(map[string]*agentconn.CallInputReader)
	}
	id := rand.Text()
	l.byID[id] = r
	return id
}

// take returns the reader of that name once; after that, and when there is none, nil.
func (l *inputRegistry) take(id string) *agentconn.CallInputReader {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.byID[id]
	delete(l.byID, id)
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
func (r *relay) fetchInput(ctx context.Context, node, id string, in *agentconn.CallInput, end context.CancelCauseFunc) {
	if in.WaitForReader(ctx) != nil {
		return
	}
	for b, err := range r.mesh.Stream(ctx, node, methodCallInput, []byte(id)) {
		if err != nil {
			end(err)
			return
		}
		msgs, err := wire.DecodeFrame(wire.Msgpack, b, peerDecodeLimits())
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
