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

// Bounds of what a node forwards to the leader. What Propose gives is never
// cut: when it is larger than a request it gets a request of its own.
const (
	maxInflightForwards = 4 // requests on their way to one leader
	maxForwardItems     = 1000
	maxForwardBytes     = 512 << 10
	// formerLeaderGrace is how long requests to a node that leads no longer may still be
	// answered: it answers what it had recorded before it hands over.
	formerLeaderGrace = 2 * time.Second
	// supersededLeaderGrace is the same from when another node leads: who hands over has
	// answered by then, and who was stopped or cut off will not.
	supersededLeaderGrace = 500 * time.Millisecond
)

// ForwarderConfig describes a forwarder.
type ForwarderConfig struct {
	// Call sends a request to another node.
	Call func(ctx context.Context, node, method string, body []byte) ([]byte, error)
	// Version of the program is written into every request.
	Version string
	// MaxQueuedItems and MaxQueuedBytes bound what waits; callers beyond that wait for room.
	MaxQueuedItems, MaxQueuedBytes int
	// Log gets what there is to tell. Required.
	Log *slog.Logger
	// Registerer gets the metrics; nil means none.
	Registerer prometheus.Registerer
}

// Forwarder gathers the calls of all clients of this node into few requests to the
// leader. A request leaves at once when none is on its way; while some are, what comes
// in waits and leaves together.
type Forwarder struct {
	cfg           ForwarderConfig
	requestsTotal prometheus.Counter
	send          func(ctx context.Context, leader string, calls []*proposeCall) (applied uint64, verdicts []CallResult, err error)
	callPool      sync.Pool
	senderWG      sync.WaitGroup
	ctx           context.Context //nolint:containedctx // of every request; stop cancels it
	stop          context.CancelCauseFunc

	mu                       sync.Mutex
	queuedCalls              []*proposeCall
	queuedItems, queuedBytes int           // of what waits
	spaceAvailable           chan struct{} // callers wait for room here; nil while none does
	currentLeaderRoute       *leaderRoute  // nil while no other node leads
	formerLeaderRoute        *leaderRoute  // the one before
	stopped                  bool
}

// leaderRoute is what is on its way to one leader.
type leaderRoute struct {
	leaderID         string
	inflightRequests int
	ctx              context.Context //nolint:containedctx // canceled shortly after this leader is replaced
	cancel           context.CancelCauseFunc
}

// NewForwarder makes a forwarder that knows no leader.
func NewForwarder(cfg ForwarderConfig) *Forwarder {
	f := &Forwarder{cfg: cfg}
	f.requestsTotal = metric.Counter(cfg.Registerer, "orrery_cluster_forwards_total",
		"Requests with the calls of this node's clients, sent to the leader.")
	f.send = f.sendCalls
	f.ctx, f.stop = context.WithCancelCause(context.Background())
	f.callPool.New = func() any { return &proposeCall{done: make(chan struct{}, 1)} }
	return f
}

// Propose has the leader record items, and returns the index that holds the results.
// Errors are those of cluster.Node.Propose.
func (f *Forwarder) Propose(ctx context.Context, items []command.Item) (index uint64, _ []command.Result, _ error) {
	size, err := validatedSize(items)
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
		<-c.done // the answer came at the same moment
	}
	index, results, err := c.requiredAppliedIndex, c.results, c.err
	f.returnCallToPool(c)
	return index, results, err
}

func (f *Forwarder) returnCallToPool(c *proposeCall) {
	c.reset()
	f.callPool.Put(c)
}

// enqueue waits for room and queues c. On an error c isn't queued.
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

// maybeStartSender begins a request when one more is allowed. The caller holds mu.
func (f *Forwarder) maybeStartSender() {
	if l := f.currentLeaderRoute; l != nil && len(f.queuedCalls) > 0 && l.inflightRequests < maxInflightForwards {
		l.inflightRequests++
		f.senderWG.Go(func() { f.sendLoop(l) })
	}
}

// sendLoop sends what waits, request after request, until nothing does.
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

// dequeueBatch removes as many calls as fit into one request. If none are left for route l, it
// returns nil and decrements the route's count of in-flight requests.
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
			continue // the caller has gone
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

// yieldToCallers lets those callers come who can run at once; see callQueue.yieldToCallers.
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

// SetLeader sends what waits to another leader from now on; "" stands for none, and
// what waits is refused then: nothing of it was recorded.
func (f *Forwarder) SetLeader(id string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if old := f.currentLeaderRoute; old != nil {
		// What is on its way gets its answer, unless that node hangs.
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

// OnLocalLeadership is called when this node leads.
func (f *Forwarder) OnLocalLeadership() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.expireFormerRoute()
}

// expireFormerRoute ends soon what is on its way to the leader before. The caller holds mu.
func (f *Forwarder) expireFormerRoute() {
	if old := f.formerLeaderRoute; old != nil {
		time.AfterFunc(supersededLeaderGrace, func() { old.cancel(job.ErrOutcomeUnknown) })
		f.formerLeaderRoute = nil
	}
}

// failQueuedCalls answers everything that waits. The caller holds mu.
func (f *Forwarder) failQueuedCalls(err error) {
	for _, c := range f.queuedCalls {
		c.finish(callQueued, nil, err)
	}
	f.queuedCalls, f.queuedItems, f.queuedBytes = nil, 0, 0
	f.signalSpace()
}

// Shutdown refuses everything from now on, breaks off what is on its way, and waits for it.
func (f *Forwarder) Shutdown() {
	f.mu.Lock()
	f.stopped = true
	f.failQueuedCalls(job.ErrClosed)
	f.mu.Unlock()
	f.stop(job.ErrOutcomeUnknown)
	f.senderWG.Wait()
}
