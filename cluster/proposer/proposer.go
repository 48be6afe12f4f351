package proposer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/prometheus/client_golang/prometheus"
)

// maxItemBytes limits the size of a single command to protect the log. User-facing limits are
// enforced earlier, when a request is received.
const maxItemBytes = 64 << 20

// inflightEntry is a log entry that is being filled or has been proposed.
type inflightEntry struct {
	items             []command.Item
	callParts         []callPart
	encodedBytesBound int
	touchedRowBytes   int
	onResults         func([]command.Result, error)
	future            raft.ApplyFuture
	proposedAt        time.Time
}

func (e *inflightEntry) reset() {
	clear(e.items)
	clear(e.callParts)
	*e = inflightEntry{items: e.items[:0], callParts: e.callParts[:0]}
}

// Config configures a [Proposer].
type Config struct {
	// Clock timestamps log entries. The default is the system clock.
	Clock *wallclock.Clock
	// Version is the program version, which is recorded in every log entry.
	Version string
	// PrepareEntry is called for each entry just before it is encoded; see cluster.Config.
	PrepareEntry func(items []command.Item) (done func([]command.Result, error))
	// ApplyToRaft submits an encoded entry to Raft.
	ApplyToRaft func(data []byte) raft.ApplyFuture
	// OnCommit is called after each entry has been committed and applied. It must not block.
	OnCommit func()
	// Fail stops the node. It is called if the state machine returns the wrong number of results.
	Fail func(error)
	// FitItemsInEntry returns how many items from the start of the slice fit into one entry. The
	// count is at least one. An item's cost is the size of the database rows that must be loaded to
	// apply it, and limit is the budget for one entry, in bytes.
	//
	// The second result is the total size of those rows. It can exceed limit, for example because
	// the rows of related jobs, such as dependencies, have a separate budget.
	FitItemsInEntry func(items []command.Item, limit int) (n, bytes int)

	// MaxEntryItems, MaxEntryBytes and MaxEntryTouchedRowBytes limit the size of an entry. A
	// command that exceeds a limit by itself gets an entry of its own.
	MaxEntryItems, MaxEntryBytes, MaxEntryTouchedRowBytes int
	// MaxQueuedItems and MaxQueuedBytes limit the queue. Callers block while it is full.
	MaxQueuedItems, MaxQueuedBytes int

	// Registerer registers the metrics. It may be nil.
	Registerer prometheus.Registerer
}

// Proposer batches calls into log entries and delivers the results to the callers.
type Proposer struct {
	cfg     Config
	metrics *metrics
	queue   *callQueue

	background *backgroundBudget

	callPool          sync.Pool
	freeEntries       chan *inflightEntry // capacity maxInflightEntries+1: one being filled, the others in flight
	entriesToComplete chan *inflightEntry // capacity maxInflightEntries; in log order
	encodeBuf         []byte

	mu               sync.Mutex
	inflightEntrySet map[*inflightEntry]struct{}
}

// New returns a Proposer that rejects calls until StartAccepting is called.
func New(cfg Config) *Proposer {
	p := &Proposer{
		cfg:               cfg,
		queue:             newCallQueue(cfg),
		metrics:           newMetrics(cfg.Registerer),
		freeEntries:       make(chan *inflightEntry, maxInflightEntries+1),
		entriesToComplete: make(chan *inflightEntry, maxInflightEntries),
		inflightEntrySet:  map[*inflightEntry]struct{}{},

		background: newBackgroundBudget(maxInflightEntries * budgetUnitsPerFullEntry),
	}
	p.callPool.New = func() any { return &proposeCall{done: make(chan struct{}, 1)} }
	for range maxInflightEntries + 1 {
		p.freeEntries <- &inflightEntry{}
	}
	return p
}

// StartAccepting makes the proposer accept calls.
func (p *Proposer) StartAccepting() { p.queue.startAccepting() }

// StopAccepting rejects new and queued calls with err, without committing them. In-flight entries
// still complete.
func (p *Proposer) StopAccepting(err error) { p.queue.rejectAll(err) }

// Shutdown permanently rejects calls with err and makes Run return.
func (p *Proposer) Shutdown(err error) { p.queue.shutdown(err) }

// QueuedItemCount returns the number of commands in the queue.
func (p *Proposer) QueuedItemCount() int { return p.queue.queuedItems() }

// InFlightEntryCount returns the number of proposed entries that have no result yet.
func (p *Proposer) InFlightEntryCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.inflightEntrySet)
}

// Run proposes entries until Shutdown is called, and returns when all in-flight entries have
// completed.
func (p *Proposer) Run() {
	var wg sync.WaitGroup
	wg.Go(p.completeLoop)
	p.proposeLoop()
	wg.Wait()
}

// Propose queues items and waits until they have been committed and applied. It returns one result
// per item.
func (p *Proposer) Propose(ctx context.Context, items []command.Item) ([]command.Result, error) {
	if len(items) == 0 {
		return nil, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	size, err := validateAndBoundSize(items)
	if err != nil {
		return nil, err
	}
	c := p.callPool.Get().(*proposeCall) //nolint:errcheck // the pool holds nothing else
	c.items, c.encodedBytesBound = items, size
	for end := 0; end < len(items); {
		n, touchedBytes := p.cfg.FitItemsInEntry(items[end:], p.cfg.MaxEntryTouchedRowBytes)
		end += n
		c.spans = append(c.spans, itemSpan{endIndex: end, touchedRowBytes: touchedBytes})
	}
	if err := p.queue.push(ctx, c); err != nil {
		p.returnCallToPool(c)
		return nil, err
	}
	select {
	case <-c.done:
	case <-ctx.Done():
		if c.state.CompareAndSwap(callQueued, callAbandoned) {
			return nil, context.Cause(ctx)
		}
		if c.state.CompareAndSwap(callInFlight, callAbandoned) {
			return nil, fmt.Errorf("%w: %w", job.ErrOutcomeUnknown, context.Cause(ctx))
		}
		<-c.done // the result arrived concurrently
	}
	results, err := c.results, c.err
	p.returnCallToPool(c)
	return results, err
}

func (p *Proposer) returnCallToPool(c *proposeCall) {
	c.reset()
	p.callPool.Put(c)
}

// validateAndBoundSize returns an upper bound on the encoded size of items. It returns an error for any
// item that the decoder would reject. Such an item must not reach the log, because an entry that
// cannot be decoded would stop every node.
func validateAndBoundSize(items []command.Item) (int, error) {
	size := 0
	for i := range items {
		switch {
		case items[i].Command == nil:
			return 0, fmt.Errorf("propose: item %d has no command", i)
		case items[i].Request != nil && (items[i].Request.ID == "" || len(items[i].Request.ID) > command.MaxRequestIDBytes):
			return 0, job.Errorf(job.Invalid, "request_id_too_long", "a request ID must be 1 to %d bytes long, got %d",
				command.MaxRequestIDBytes, len(items[i].Request.ID))
		case len(items[i].Namespace) > command.MaxNameBytes || len(items[i].Actor) > command.MaxNameBytes:
			return 0, job.Errorf(job.Invalid, "name_too_long", "a namespace or token name must be at most %d bytes long", command.MaxNameBytes)
		}
		n := items[i].MaxEncodedSize()
		if n > maxItemBytes {
			return 0, job.Errorf(job.TooLarge, "command_too_large", "the request is too large: it is stored as a single command, which is limited to %d MiB", maxItemBytes>>20)
		}
		size += n
	}
	return size, nil
}

// proposeLoop fills and proposes entries until the queue is shut down.
func (p *Proposer) proposeLoop() {
	defer close(p.entriesToComplete)
	for {
		e := <-p.freeEntries
		if !p.queue.nextEntry(e) {
			return
		}
		e.onResults = p.cfg.PrepareEntry(e.items)
		p.metrics.entryItems.Observe(float64(len(e.items)))
		data, err := p.encodeEntry(e.items)
		if err != nil {
			p.finishEntry(e, nil, err)
			continue
		}
		p.metrics.entryBytes.Observe(float64(len(data)))
		e.proposedAt = time.Now()
		p.mu.Lock()
		p.inflightEntrySet[e] = struct{}{}
		p.mu.Unlock()
		e.future = p.cfg.ApplyToRaft(data)
		p.entriesToComplete <- e
	}
}

// encodeEntry returns items as an encoded log entry. Raft keeps the returned slice, so the result is a
// new copy and never shares memory with the reusable p.encodeBuf.
func (p *Proposer) encodeEntry(items []command.Item) ([]byte, error) {
	e := command.Entry{LeaderTime: job.TimeOf(p.cfg.Clock.Now()), WriterVersion: p.cfg.Version, Items: items}
	b, err := e.Append(p.encodeBuf[:0])
	if err != nil {
		return nil, err
	}
	p.encodeBuf = b
	if cap(b) > 4*p.cfg.MaxEntryBytes {
		p.encodeBuf = nil
	}
	return command.Compress(b), nil
}

// completeLoop delivers the results of entries in log order, until proposeLoop has returned.
func (p *Proposer) completeLoop() {
	for e := range p.entriesToComplete {
		results, err := AwaitApply(e.future)
		if err == nil && len(results) != len(e.items) {
			err = fmt.Errorf("the state machine returned %d results for %d commands", len(results), len(e.items))
			p.cfg.Fail(err)
			err = job.ErrOutcomeUnknown
		}
		p.metrics.commitSeconds.Observe(time.Since(e.proposedAt).Seconds())
		p.mu.Lock()
		_, ok := p.inflightEntrySet[e]
		delete(p.inflightEntrySet, e)
		p.mu.Unlock()
		if ok {
			p.finishEntry(e, results, err)
		}
		if err == nil {
			p.cfg.OnCommit()
		}
	}
}

// AbortInFlight fails all in-flight calls with job.ErrOutcomeUnknown. It is used when Raft will
// never complete them.
func (p *Proposer) AbortInFlight() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := range p.inflightEntrySet {
		delete(p.inflightEntrySet, e)
		for i := range e.callParts {
			p.queue.deliverResults(e.callParts[i], nil, job.ErrOutcomeUnknown)
		}
	}
}

// AwaitApply waits for f and returns the entry's results. It converts Raft's errors to
// job.ErrNotLeader if nothing was written, and to job.ErrOutcomeUnknown otherwise.
func AwaitApply(f raft.ApplyFuture) ([]command.Result, error) {
	err := f.Error()
	switch {
	case err == nil:
		if results, ok := f.Response().([]command.Result); ok {
			return results, nil
		}
		return nil, job.ErrOutcomeUnknown // the state machine has failed, and the node is stopping
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, job.ErrNotLeader // Raft rejected the entry before writing it
	default:
		return nil, job.ErrOutcomeUnknown
	}
}

func (p *Proposer) finishEntry(e *inflightEntry, results []command.Result, err error) {
	e.onResults(results, err)
	for i := range e.callParts {
		p.queue.deliverResults(e.callParts[i], results, err)
	}
	switch n := float64(len(e.items)); {
	case err == nil:
		p.metrics.committedCommands.Add(n)
	case job.KindOf(err) == job.Unknown:
		p.metrics.unknownOutcomeCommands.Add(n)
	default:
		p.metrics.rejectedCommands.Add(n)
	}
	e.reset()
	p.queue.entryDone()
	p.freeEntries <- e
}

// Drain waits until no entries are in flight, including an entry that is about to be passed to
// Raft. It returns false if ctx is cancelled first.
func (p *Proposer) Drain(ctx context.Context) bool {
	for {
		if !p.queue.hasUnfinishedEntries() {
			return true
		}
		if !ctxutil.Sleep(ctx, time.Millisecond) {
			return false
		}
	}
}
