package proposer

import (
	"cmp"
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// Limits for forwarding. A call is never split, so an oversized call gets a request of its own.
const (
	maxInflightForwards = 4 // concurrent requests to one leader
	maxForwardItems     = 1000
	maxForwardBytes     = 512 << 10
	// formerLeaderGrace is how long a follower keeps waiting for its in-flight requests to a node
	// that is no longer the leader. It then cancels the requests. Most finish in time, because a
	// leader responds to its committed calls before it transfers leadership.
	formerLeaderGrace = time.Second
)

// ForwarderConfig configures a [Forwarder].
type ForwarderConfig struct {
	// Call sends a request to another node.
	Call func(ctx context.Context, node, method string, body []byte) ([]byte, error)
	// Version is the program version, which is sent with every request.
	Version string
	// MaxQueuedItems and MaxQueuedBytes limit the queue. Callers block while it is full.
	MaxQueuedItems, MaxQueuedBytes int
}

// Forwarder batches a follower's calls into requests to the leader. A call is sent immediately if
// fewer than maxInflightForwards requests are in flight. Otherwise it is queued and sent with the
// next batch.
type Forwarder struct {
	cfg     ForwarderConfig
	queue   atomic.Pointer[callQueue] // of the latest leader, or nil
	senders sync.WaitGroup
}

// NewForwarder returns a Forwarder that rejects calls until Follow is called.
func NewForwarder(cfg ForwarderConfig) *Forwarder { return &Forwarder{cfg: cfg} }

// Follow forwards calls to the given leader until stop is called. The queued calls then fail with
// job.ErrNotLeader. Requests in flight continue for formerLeaderGrace, or until ctx ends.
func (f *Forwarder) Follow(ctx context.Context, leader string) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	q := newCallQueue(queueLimits{
		maxQueued:          load{items: f.cfg.MaxQueuedItems, bytes: f.cfg.MaxQueuedBytes},
		maxBatch:           load{items: maxForwardItems, bytes: maxForwardBytes},
		maxInflight:        maxInflightForwards,
		minItemsToPipeline: 1,
	})

	for range maxInflightForwards {
		f.senders.Go(func() {
			for calls := q.nextBatch(); calls != nil; calls = q.nextBatch() {
				f.forward(ctx, leader, calls)
				q.batchDone()
			}
		})
	}

	f.queue.Store(q)
	return func() {
		q.shutdown(job.ErrNotLeader)
		time.AfterFunc(formerLeaderGrace, cancel)
	}
}

// Wait blocks until every call to Follow has been stopped and its requests have returned.
func (f *Forwarder) Wait() { f.senders.Wait() }

// Propose forwards valid items to the leader and returns their results. The changes become visible on
// this node once it has applied the returned index. The errors are those of cluster.Node.Propose.
func (f *Forwarder) Propose(ctx context.Context, items []command.Item) (index uint64, _ []command.Result, _ error) {
	q := f.queue.Load()
	if q == nil {
		return 0, nil, job.ErrNotLeader
	}

	_, size := PrefixWithin(items, math.MaxInt)
	c := newCall(items, size, 0)
	results, err := q.submit(ctx, c)
	if err != nil {
		return 0, nil, err
	}

	// Return the highest index among the results. If none has an index, use the leader's applied index.
	for i := range results {
		index = max(index, results[i].Index)
	}
	return cmp.Or(index, c.leaderApplied), results, nil
}

// forward sends the calls in one request and finishes them.
func (f *Forwarder) forward(ctx context.Context, leader string, calls []*call) {
	err := f.exchange(ctx, leader, calls)
	for _, c := range calls {
		c.finish(c.results, cmp.Or(err, c.err))
	}
}

// exchange sends the calls to the leader and stores each call's outcome in it. An error applies to all
// of the calls.
func (f *Forwarder) exchange(ctx context.Context, leader string, calls []*call) error {
	body, err := encodeRequest(calls, f.cfg.Version)
	if err != nil {
		return err
	}

	resp, err := f.cfg.Call(ctx, leader, MethodPropose, body)
	if err == nil {
		err = decodeResponse(resp, calls)
	}
	// The leader may have committed the calls if the request was cancelled, or if it failed in an
	// unexpected way, such as with an unreadable response.
	if err != nil && (ctx.Err() != nil || job.KindOf(err) == job.Internal) {
		return job.ErrOutcomeUnknown
	}
	return err
}
