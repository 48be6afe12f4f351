package relay

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// logSubscribeRetryInterval is how often a log subscription tries to connect to new nodes and to
// nodes that were unreachable.
const logSubscribeRetryInterval = time.Second

// SubscribeLog streams a job's future log lines and progress. It works no matter which node the
// job's agent is connected to. The caller must close the subscriber.
func (r *Relay) SubscribeLog(id job.ID) *agentconn.LogSubscriber {
	s := r.hub.SubscribeLog(id)
	if r.mesh != nil {
		go r.subscribeToRemoteLogs(s, id)
	}
	return s
}

// subscribeToRemoteLogs publishes the updates from all other nodes to s, until s is closed.
func (r *Relay) subscribeToRemoteLogs(s *agentconn.LogSubscriber, id job.ID) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	subscribed := make(map[string]bool)
	ended := make(chan string)
	retry := time.NewTicker(logSubscribeRetryInterval)
	defer retry.Stop()
	for {
		for _, node := range r.peerIDs() {
			if node == r.nodeID || subscribed[node] {
				continue
			}
			subscribed[node] = true
			go func() {
				r.streamLogFromNode(ctx, s, node, id)
				select {
				case ended <- node:
				case <-ctx.Done():
				}
			}()
		}
		for waiting := true; waiting; {
			select {
			case <-s.Done():
				return
			case node := <-ended:
				delete(subscribed, node) // resubscribe on the next tick
			case <-retry.C:
				waiting = false
			}
		}
	}
}

// streamLogFromNode publishes the updates from one node to s, until the stream ends.
func (r *Relay) streamLogFromNode(ctx context.Context, s *agentconn.LogSubscriber, node string, id job.ID) {
	for b, err := range r.mesh.Stream(ctx, node, methodLogStream, binary.AppendVarint(nil, int64(id))) {
		if err != nil {
			if ctx.Err() == nil {
				r.log.DebugContext(ctx, "job log stream from a node failed", obs.Node(node), obs.JobID(id), obs.Err(err))
			}
			return
		}
		updates, err := decodeLogUpdates(b)
		if err != nil {
			r.log.ErrorContext(ctx, "failed to decode a job log update", obs.Node(node), obs.JobID(id), obs.Err(err))
			return
		}
		for _, u := range updates {
			s.Enqueue(u)
		}
	}
}

// serveLogStream streams a job's live log to another node. It covers only the updates from agents
// that are connected to this node.
func (r *Relay) serveLogStream(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	id, n := binary.Varint(body)
	if n <= 0 {
		return job.Errorf(job.Invalid, "invalid_request", "the request does not contain a job ID")
	}
	s := r.hub.SubscribeLog(job.ID(id))
	defer s.Close()
	for {
		select {
		case <-ctx.Done():
			return nil
		case u, ok := <-s.C:
			if !ok {
				return job.ErrClosed
			}
			b, err := encodeLogUpdate(u)
			if err != nil {
				return err
			}
			if err := send(b); err != nil {
				return err
			}
		}
	}
}

// encodeLogUpdate encodes an update as the number of dropped lines followed by a frame.
func encodeLogUpdate(u agentconn.LogUpdate) ([]byte, error) {
	return wire.AppendFrame(binary.AppendUvarint(nil, uint64(max(0, u.DroppedLines))), wire.Msgpack, []wire.Message{u.ToWireMessage()})
}

// decodeLogUpdates reverses encodeLogUpdate.
func decodeLogUpdates(b []byte) ([]agentconn.LogUpdate, error) {
	dropped, n := binary.Uvarint(b)
	if n <= 0 {
		return nil, errors.New("the number of dropped lines is missing")
	}
	msgs, err := wire.DecodeFrame(wire.Msgpack, b[n:], peerDecodeLimits())
	if err != nil {
		return nil, err
	}
	var updates []agentconn.LogUpdate
	for i := range msgs {
		if msgs[i].Kind().Route()&wire.ToJobSubscribers != 0 {
			updates = append(updates, agentconn.LogUpdateFromMessage(&msgs[i]))
		}
	}
	if len(updates) > 0 {
		updates[0].DroppedLines = int(min(dropped, 1<<30))
	}
	return updates, nil
}
