package relay

import (
	"context"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// serveCallInput streams a local caller's input to the node whose agents handle the call.
func (r *Relay) serveCallInput(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	stored, _ := r.callInputs.LoadAndDelete(string(body))
	reader, ok := stored.(*agentconn.CallInputReader)
	if !ok {
		return job.Errorf(job.NotFound, "call_not_found", "the call has ended")
	}
	return copyChunks(ctx, reader.Next, func(c *wire.Chunk) error { return sendMessages(send, 0, wire.Message{Chunk: c}) })
}

// fetchCallInput copies a call's input from the caller's node into the given CallInput. It does not
// begin until a local agent starts to read the CallInput. If the stream between the nodes breaks,
// fetchCallInput cancels the call.
func (r *Relay) fetchCallInput(ctx context.Context, node, id string, input *agentconn.CallInput, cancelCall context.CancelCauseFunc) {
	if input.WaitForReader(ctx) != nil {
		return
	}

	err := r.receiveMessages(ctx, node, methodCallInput, []byte(id), func(m *wire.Message, _ int) error {
		return input.Put(ctx, *m.Chunk)
	})
	if err != nil {
		cancelCall(err)
		return
	}
	input.End()
}
