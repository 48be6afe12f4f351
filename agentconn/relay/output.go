package relay

import (
	"context"
	"encoding/json"
	"io"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// StreamOutput calls onItem for every output chunk of an attempt, until the attempt ends. The
// attempt's agent must be connected to the given node.
func (r *Relay) StreamOutput(ctx context.Context, node string, opts agentconn.OutputOptions, onItem func(c *wire.Chunk) error) error {
	if node == r.nodeID || node == "" || r.mesh == nil {
		return r.streamLocalOutput(ctx, opts, onItem)
	}
	body, err := json.Marshal(opts)
	if err != nil {
		return err
	}
	for b, err := range r.mesh.Stream(ctx, node, methodOutputStream, body) {
		if err != nil {
			return err
		}
		msgs, err := wire.DecodeFrame(wire.Msgpack, b, peerDecodeLimits())
		if err != nil {
			return err
		}
		for i := range msgs {
			if c := msgs[i].Chunk; c != nil {
				if err := onItem(c); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func (r *Relay) streamLocalOutput(ctx context.Context, opts agentconn.OutputOptions, onItem func(c *wire.Chunk) error) error {
	out := r.hub.NewOutputReader(opts)
	defer out.Close()
	for {
		c, err := out.Next(ctx)
		if err == io.EOF { //nolint:errorlint // Next returns io.EOF itself
			return nil
		}
		if err != nil {
			return err
		}
		if err := onItem(&c); err != nil {
			return err
		}
	}
}

// serveOutputStream streams the output of a local attempt to another node.
func (r *Relay) serveOutputStream(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	var opts agentconn.OutputOptions
	if err := json.Unmarshal(body, &opts); err != nil {
		return job.Errorf(job.Invalid, "invalid_request", "the request does not contain valid output options")
	}
	return r.streamLocalOutput(ctx, opts, func(c *wire.Chunk) error {
		b, err := wire.AppendFrame(nil, wire.Msgpack, []wire.Message{{Chunk: c}})
		if err != nil {
			return err
		}
		return send(b)
	})
}
