package server

import (
	"context"
	"encoding/binary"
	"errors"
	"iter"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wire"
)

// streamer asks other nodes for streams; *link.Mesh does.
type streamer interface {
	Stream(ctx context.Context, node, method string, body []byte) iter.Seq2[[]byte, error]
}

// followRetryInterval is how often a follower looks for nodes that it doesn't follow: new
// ones, and those that could not be reached.
const followRetryInterval = time.Second

// streamMemoryBytes is what a follower at another node counts, in bytes: what waits for it.
const streamMemoryBytes = 256 << 10

// FollowLog returns what the job's attempts log and report from now on, on whichever
// node its agent is. The caller closes the Follower.
func (r *relay) FollowLog(id job.ID) *agentconn.LogFollower {
	f := r.hub.FollowLog(id)
	if r.mesh != nil {
		go r.followRemoteNodes(f, id)
	}
	return f
}

// followRemoteNodes shows f what comes from the other nodes, until f is closed.
func (r *relay) followRemoteNodes(f *agentconn.LogFollower, id job.ID) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	following := make(map[string]bool)
	ended := make(chan string)
	look := time.NewTicker(followRetryInterval)
	defer look.Stop()
	for {
		for _, node := range r.peerIDs() {
			if node == r.node || following[node] {
				continue
			}
			following[node] = true
			go func() {
				r.followNode(ctx, f, node, id)
				select {
				case ended <- node:
				case <-ctx.Done():
				}
			}()
		}
		for waiting := true; waiting; {
			select {
			case <-f.Done():
				return
			case node := <-ended:
				delete(following, node) // again at the next look
			case <-look.C:
				waiting = false
			}
		}
	}
}

// followNode shows f what comes from one node, until the stream ends.
func (r *relay) followNode(ctx context.Context, f *agentconn.LogFollower, node string, id job.ID) {
	for b, err := range r.mesh.Stream(ctx, node, methodFollowLog, binary.AppendVarint(nil, int64(id))) {
		if err != nil {
			if ctx.Err() == nil {
				r.log.DebugContext(ctx, "log of a job not followed", obs.Node(node), obs.JobID(id), obs.Err(err))
			}
			return
		}
		updates, err := decodeLogUpdates(b)
		if err != nil {
			r.log.ErrorContext(ctx, "log of a job not understood", obs.Node(node), obs.JobID(id), obs.Err(err))
			return
		}
		for _, u := range updates {
			f.Publish(u)
		}
	}
}

// serveFollow shows another node what this node's agents log of a job.
func (r *relay) serveFollow(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	id, n := binary.Varint(body)
	if n <= 0 {
		return job.Errorf(job.Invalid, "invalid_request", "the request names no job")
	}
	if !r.streamMemory.Acquire(streamMemoryBytes) {
		return job.Errorf(job.Unavailable, "too_many_streams", "node %s has reached its memory limit for streams and calls", r.node)
	}
	defer r.streamMemory.Release(streamMemoryBytes)
	f := r.hub.FollowLog(job.ID(id))
	defer f.Close()
	for {
		select {
		case <-ctx.Done():
			return nil
		case u, ok := <-f.C:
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

// encodeLogUpdate writes an update as the number of dropped lines and a frame.
func encodeLogUpdate(u agentconn.LogUpdate) ([]byte, error) {
	return wire.AppendFrame(binary.AppendUvarint(nil, uint64(max(0, u.Dropped))), wire.Msgpack, []wire.Message{u.Message()})
}

// decodeLogUpdates is the reverse. Of one update several can come.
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
		if msgs[i].Kind().Route()&wire.ToFollowers != 0 {
			updates = append(updates, agentconn.LogUpdateFromMessage(&msgs[i]))
		}
	}
	if len(updates) > 0 {
		updates[0].Dropped = int(min(dropped, 1<<30))
	}
	return updates, nil
}
