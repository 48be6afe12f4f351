package relay

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// A log subscription retries a broken stream after logSubscribeRetryInterval, and looks for new nodes
// every newNodeInterval.
const logSubscribeRetryInterval, newNodeInterval = time.Second, 15 * time.Second

// SubscribeLog streams a job's future log lines and progress. It works no matter which node the
// job's agent is connected to. The caller must close the subscriber.
func (r *Relay) SubscribeLog(id job.ID) *agentconn.LogSubscriber {
	subscriber := r.hub.SubscribeLog(id)
	if r.mesh != nil {
		go r.subscribeToRemoteLogs(subscriber, id)
	}
	return subscriber
}

// subscribeToRemoteLogs publishes the updates from all other nodes to subscriber, until subscriber is closed.
func (r *Relay) subscribeToRemoteLogs(subscriber *agentconn.LogSubscriber, id job.ID) {
	ctx := subscriber.Context()
	var subscribed sync.Map // the nodes with an open stream
	broken := make(chan struct{}, 1)
	subscribe := func(node string) {
		defer chanutil.Notify(broken)
		defer subscribed.Delete(node)

		body := binary.AppendVarint(nil, int64(id))
		err := r.receiveMessages(ctx, node, methodLogStream, body, func(m *wire.Message, dropped int) error {
			update := agentconn.LogUpdateFromMessage(m)
			update.DroppedLines = dropped
			subscriber.Enqueue(update)
			return nil
		})
		r.log.DebugContext(ctx, "job log stream from a node ended", obs.Node(node), obs.JobID(id), obs.Err(err))
	}

	for ctx.Err() == nil {
		for _, node := range r.peerIDs() {
			if _, open := subscribed.LoadOrStore(node, true); !open && node != r.nodeID {
				go subscribe(node)
			}
		}
		select {
		case <-broken:
			ctxutil.Sleep(ctx, logSubscribeRetryInterval)
		case <-time.After(newNodeInterval):
		case <-ctx.Done():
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

	subscriber := r.hub.SubscribeLog(job.ID(id))
	defer subscriber.Close()
	for {
		select {
		case <-ctx.Done():
			return nil
		case update, ok := <-subscriber.C:
			if !ok {
				return job.ErrClosed
			}
			if err := sendMessages(send, update.DroppedLines, update.ToWireMessage()); err != nil {
				return err
			}
		}
	}
}
