package relay

import (
	"context"
	"encoding/binary"
	"io"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Each item of a stream between nodes is a count followed by a frame of messages. The count is the
// number of log lines or user messages that were dropped before the frame.

// sendMessages sends one item of a stream.
func sendMessages(send func([]byte) error, dropped int, msgs ...wire.Message) error {
	item, err := wire.AppendFrame(binary.AppendVarint(nil, int64(dropped)), wire.Msgpack, msgs)
	if err != nil {
		return err
	}
	return send(item)
}

// receiveMessages opens a stream to a node, and calls onMessage until the stream ends or onMessage fails.
func (r *Relay) receiveMessages(
	ctx context.Context, node, method string, body []byte, onMessage func(m *wire.Message, dropped int) error,
) error {
	for item, err := range r.mesh.Stream(ctx, node, method, body) {
		if err != nil {
			return err
		}
		dropped, n := binary.Varint(item)
		msgs, err := wire.DecodeFrame(wire.Msgpack, item[max(n, 0):], peerDecodeLimits())
		if err != nil {
			return err
		}

		for i := range msgs {
			if err := onMessage(&msgs[i], int(dropped)); err != nil {
				return err
			}
			dropped = 0
		}
	}
	return nil
}

// copyChunks passes the chunks that next returns to onChunk, until io.EOF or an error.
func copyChunks(ctx context.Context, next func(context.Context) (wire.Chunk, error), onChunk func(*wire.Chunk) error) error {
	for {
		chunk, err := next(ctx)
		if err == io.EOF { //nolint:errorlint // next returns io.EOF itself
			return nil
		}
		if err != nil {
			return err
		}
		if err := onChunk(&chunk); err != nil {
			return err
		}
	}
}

// isLocal reports whether a request for the given node is served by this node. "" is an unknown node.
func (r *Relay) isLocal(node string) bool { return node == r.nodeID || node == "" || r.mesh == nil }

// decodeRequest decodes envelopes of which the first holds one message of the given kind.
func decodeRequest(body []byte, kind wire.Kind) ([]wire.Envelope, error) {
	envs, err := wire.DecodeEnvelopes(body, peerDecodeLimits())
	if err != nil {
		return nil, err
	}
	if len(envs) == 0 || len(envs[0].Messages) != 1 || envs[0].Messages[0].Kind() != kind {
		return nil, job.Errorf(job.Invalid, "invalid_request", "the request does not contain a %s", kind)
	}
	return envs, nil
}
