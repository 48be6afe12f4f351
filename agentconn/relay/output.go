package relay

import (
	"context"
	"encoding/json"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// StreamOutput calls onItem for every output chunk of an attempt, until the attempt ends. The
// attempt's agent must be connected to the given node.
func (r *Relay) StreamOutput(ctx context.Context, node string, opts agentconn.OutputOptions, onItem func(c *wire.Chunk) error) error {
	if r.isLocal(node) {
		return r.streamLocalOutput(ctx, opts, onItem)
	}
	body, err := json.Marshal(opts)
	if err != nil {
		return err
	}
	return r.receiveMessages(ctx, node, methodOutputStream, body, func(m *wire.Message, _ int) error { return onItem(m.Chunk) })
}

func (r *Relay) streamLocalOutput(ctx context.Context, opts agentconn.OutputOptions, onItem func(c *wire.Chunk) error) error {
	reader := r.hub.NewOutputReader(opts)
	defer reader.Close()
	return copyChunks(ctx, reader.Next, onItem)
}

// serveOutputStream streams the output of a local attempt to another node.
func (r *Relay) serveOutputStream(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	var opts agentconn.OutputOptions
	if err := json.Unmarshal(body, &opts); err != nil {
		return job.Errorf(job.Invalid, "invalid_request", "the request does not contain valid output options")
	}
	return r.streamLocalOutput(ctx, opts, func(c *wire.Chunk) error { return sendMessages(send, 0, wire.Message{Chunk: c}) })
}
