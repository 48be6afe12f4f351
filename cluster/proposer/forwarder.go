package proposer

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/metric"
	"github.com/prometheus/client_golang/prometheus"
)

// Limits for forwarding. A call is never split, so an oversized call gets a request of its own.
const (
	maxInflightForwards = 4 // concurrent requests to one leader
	maxForwardItems     = 1000
	maxForwardBytes     = 512 << 10
	// formerLeaderGrace is how long a follower keeps waiting for its in-flight requests to a node
	// that is no longer the leader. It then cancels the requests. Most finish in time, because a
	// leader responds to its committed calls before it transfers leadership.
	formerLeaderGrace = 2 * time.Second
	// supersededLeaderGrace is how long in-flight requests to a former leader may continue once a
	// new leader is known. It is short, because a response is unlikely by then. If the former
	// leader resigned, it has already responded. If it is paused or partitioned, it cannot respond.
	supersededLeaderGrace = 500 * time.Millisecond
)

// ForwarderConfig configures a [Forwarder].
type ForwarderConfig struct {
	// Call sends a request to another node.
	Call func(ctx context.Context, node, method string, body []byte) ([]byte, error)
	// Version is the program version, which is sent with every request.
	Version string
	// MaxQueuedItems and MaxQueuedBytes limit the queue. Callers block while it is full.
	MaxQueuedItems, MaxQueuedBytes int
	// Log receives warnings. It is required.
	Log *slog.Logger
	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer
}

// Forwarder batches a follower's calls into requests to the leader. A call is sent immediately if
// fewer than maxInflightForwards requests are in flight. Otherwise it is queued and sent with the
// next batch.
type Forwarder struct {
	cfg           ForwarderConfig
	requestsTotal prometheus.Counter
	send          func(ctx context.Context, leader string, calls []*proposeCall) (applied uint64, results []CallResult, err error)
	callPool      sync.Pool
	senderWG      sync.WaitGroup
	ctx           context.Context //nolint:containedctx // parent of all requests; cancelled by stop
	stop          context.CancelCauseFunc

	mu                       sync.Mutex
	queuedCalls              []*proposeCall
	queuedItems, queuedBytes int           // totals for queuedCalls
	spaceAvailable           chan struct{} // closed when the queue has space; nil if no caller is blocked
	currentLeaderRoute       *leaderRoute  // nil unless another node is the leader
	formerLeaderRoute        *leaderRoute  // route to the previous leader; kept until its grace period ends
	stopped                  bool
}

// leaderRoute tracks the in-flight requests to one leader.
type leaderRoute struct {
	leaderID         string
	inflightRequests int
	ctx              context.Context //nolint:containedctx // cancelled shortly after this leader is replaced
	cancel           context.CancelCauseFunc
}

// NewForwarder returns a Forwarder that rejects calls until SetLeader is called.
func NewForwarder(cfg ForwarderConfig) *Forwarder {
	f := &Forwarder{cfg: cfg}
	f.requestsTotal = metric.Counter(cfg.Registerer, "orrery_cluster_forwards_total",
		"Requests in which this node forwarded client writes to the leader.")
	f.send = f.sendCalls
	f.ctx, f.stop = context.WithCancelCause(context.Background())
	f.callPool.New = func() any { return &proposeCall{done: make(chan struct{}, 1)} }
	return f
}

// Propose forwards items to the leader and returns their results. It also returns a log index. The
// changes become visible on this node once the node has applied that index. Propose returns the
// same errors as cluster.Node.Propose.
func (f *Forwarder) Propose(ctx context.Context, items []command.Item) (index uint64, _ []command.Result, _ error) {
	size, err := validateAndBoundSize(items)
	if err != nil {
		return 0, nil, err
	}
	c := f.callPool.Get().(*proposeCall) //nolint:errcheck // the pool holds nothing else
	c.items, c.encodedBytesBound = items, size
	if err := f.enqueue(ctx, c); err != nil {
		f.returnCallToPool(c)
		return 0, nil, err
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		if c.state.CompareAndSwap(callQueued, callAbandoned) {
			return 0, nil, context.Cause(ctx)
		}
		if c.state.CompareAndSwap(callInFlight, callAbandoned) {
			return 0, nil, fmt.Errorf("%w: %w", job.ErrOutcomeUnknown, context.Cause(ctx))
		}
		<-c.done // the response arrived concurrently
	}
	index, results, err := c.requiredAppliedIndex, c.results, c.err
	f.returnCallToPool(c)
	return index, results, err
}

func (f *Forwarder) returnCallToPool(c *proposeCall) {
	c.reset()
	f.callPool.Put(c)
}

// enqueue waits for space in the queue and adds c. If it returns an error, c was not queued.
func (f *Forwarder) enqueue(ctx context.Context, c *proposeCall) error {
	f.mu.Lock()
	for f.currentLeaderRoute != nil && !f.stopped && f.queuedItems > 0 && (f.queuedItems+len(c.items) > f.cfg.MaxQueuedItems || f.queuedBytes+c.encodedBytesBound > f.cfg.MaxQueuedBytes) {
		if f.spaceAvailable == nil {
			f.spaceAvailable = make(chan struct{})
		}
		spaceAvailable := f.spaceAvailable
		f.mu.Unlock()
		select {
		case <-spaceAvailable:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		f.mu.Lock()
	}
	defer f.mu.Unlock()
	switch {
	case f.stopped:
		return job.ErrClosed
	case f.currentLeaderRoute == nil:
		return job.ErrNotLeader
	}
	f.queuedCalls = append(f.queuedCalls, c)
	f.queuedItems += len(c.items)
	f.queuedBytes += c.encodedBytesBound
	f.maybeStartSender()
	return nil
}

// maybeStartSender starts a sender goroutine if calls are queued and the in-flight limit allows it.
// The caller must hold f.mu.
func (f *Forwarder) maybeStartSender() {
	if l := f.currentLeaderRoute; l != nil && len(f.queuedCalls) > 0 && l.inflightRequests < maxInflightForwards {
		l.inflightRequests++
		f.senderWG.Go(func() { f.sendLoop(l) })
	}
}

// sendLoop sends batches until the queue is empty or the leader changes.
func (f *Forwarder) sendLoop(l *leaderRoute) {
	for {
		batch := f.dequeueBatch(l)
		if len(batch) == 0 {
			return
		}
		applied, callResults, err := f.send(l.ctx, l.leaderID, batch)
		for i, c := range batch {
			if err != nil {
				c.finish(callInFlight, nil, err)
				continue
			}
			c.setForwardedResult(applied, callResults[i])
		}
	}
}

// dequeueBatch removes and returns as many queued calls as fit into one request.
//
// It returns nil if the queue is empty or the leader has changed. The calling sendLoop then exits,
// so dequeueBatch decrements l.inflightRequests on its behalf.
func (f *Forwarder) dequeueBatch(l *leaderRoute) []*proposeCall {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.yieldToCallers()
	var batch []*proposeCall
	items, size := 0, 0
	for len(f.queuedCalls) > 0 && f.currentLeaderRoute == l {
		c := f.queuedCalls[0]
		if len(batch) > 0 && (items+len(c.items) > maxForwardItems || size+c.encodedBytesBound > maxForwardBytes) {
			break
		}
		f.queuedCalls[0] = nil
		f.queuedCalls = f.queuedCalls[1:]
		f.queuedItems -= len(c.items)
		f.queuedBytes -= c.encodedBytesBound
		if !c.state.CompareAndSwap(callQueued, callInFlight) {
			continue // the caller abandoned the call
		}
		batch = append(batch, c)
		items += len(c.items)
		size += c.encodedBytesBound
	}
	f.signalSpace()
	if len(batch) == 0 {
		l.inflightRequests--
	}
	return batch
}

// yieldToCallers yields the processor, so that goroutines that are about to call Propose can join
// the next batch; see callQueue.yieldToCallers.
func (f *Forwarder) yieldToCallers() {
	const rounds = 4
	for range rounds {
		before := f.queuedItems
		f.mu.Unlock()
		runtime.Gosched()
		f.mu.Lock()
		if f.queuedItems == before || f.queuedItems >= maxForwardItems {
			return
		}
	}
}

func (f *Forwarder) signalSpace() {
	if f.spaceAvailable != nil {
		close(f.spaceAvailable)
		f.spaceAvailable = nil
	}
}

// SetLeader directs queued and future calls to the given leader. If id is "", queued calls fail
// with job.ErrNotLeader and are not committed.
func (f *Forwarder) SetLeader(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.currentLeaderRoute; old != nil {
		// Let in-flight requests finish, but cancel them if the old leader hangs.
		time.AfterFunc(formerLeaderGrace, func() { old.cancel(job.ErrOutcomeUnknown) })
		f.formerLeaderRoute = old
	}
	f.currentLeaderRoute = nil
	if id != "" && f.formerLeaderRoute != nil && f.formerLeaderRoute.leaderID != id {
		f.expireFormerRoute()
	}
	if id != "" && !f.stopped {
		f.currentLeaderRoute = &leaderRoute{leaderID: id}
		f.currentLeaderRoute.ctx, f.currentLeaderRoute.cancel = context.WithCancelCause(f.ctx)
		for range maxInflightForwards {
			f.maybeStartSender()
		}
		return
	}
	f.failQueuedCalls(job.ErrNotLeader)
}

// OnLocalLeadership must be called when this node becomes the leader. Requests that were forwarded
// to the previous leader may still be in flight. OnLocalLeadership shortens the time that they have
// left to finish.
func (f *Forwarder) OnLocalLeadership() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expireFormerRoute()
}

// expireFormerRoute arranges for the requests to the previous leader to be cancelled once
// supersededLeaderGrace has passed. The caller must hold f.mu.
func (f *Forwarder) expireFormerRoute() {
	if old := f.formerLeaderRoute; old != nil {
		time.AfterFunc(supersededLeaderGrace, func() { old.cancel(job.ErrOutcomeUnknown) })
		f.formerLeaderRoute = nil
	}
}

// failQueuedCalls fails all queued calls with err. The caller must hold f.mu.
func (f *Forwarder) failQueuedCalls(err error) {
	for _, c := range f.queuedCalls {
		c.finish(callQueued, nil, err)
	}
	f.queuedCalls, f.queuedItems, f.queuedBytes = nil, 0, 0
	f.signalSpace()
}

// Shutdown rejects queued and future calls, cancels in-flight requests and waits for them to
// return.
func (f *Forwarder) Shutdown() {
	f.mu.Lock()
	f.stopped = true
	f.failQueuedCalls(job.ErrClosed)
	f.mu.Unlock()
	f.stop(job.ErrOutcomeUnknown)
	f.senderWG.Wait()
}
