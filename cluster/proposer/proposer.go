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
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/prometheus/client_golang/prometheus"
)

// maxItemBytes bounds a single command. Limits that mean something to a user are set
// where the request comes in; this one protects the log.
const maxItemBytes = 64 << 20

// inflightEntry is one log entry on its way.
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

// Config describes a proposer.
type Config struct {
	// Version of the program is written into every entry.
	Version string
	// PrepareEntry is called for each entry just before it is encoded; see cluster.Config.
	PrepareEntry func(items []command.Item) (done func([]command.Result, error))
	// ApplyToRaft hands an entry to raft.
	ApplyToRaft func(data []byte) raft.ApplyFuture
	// OnCommit is called after each entry that was recorded; it must not wait.
	OnCommit func()
	// Fail ends the node: the state machine has not answered as it must.
	Fail func(error)
	// FitItemsInEntry returns how many leading items, at least one, belong in one entry under limit, and how
	// many bytes of rows they load. That can exceed limit if the items share rows.
	FitItemsInEntry func(items []command.Item, limit int) (n, bytes int)

	// MaxEntryItems, MaxEntryBytes and MaxEntryTouchedRowBytes bound an entry. A single command
	// larger than that gets an entry of its own.
	MaxEntryItems, MaxEntryBytes, MaxEntryTouchedRowBytes int
	// MaxQueuedItems and MaxQueuedBytes bound what waits; callers beyond that wait for room.
	MaxQueuedItems, MaxQueuedBytes int

	// Registerer gets the metrics; nil means none.
	Registerer prometheus.Registerer
}

// Proposer turns calls into log entries and results into answers.
type Proposer struct {
	cfg     Config
	metrics *metrics
	queue   *callQueue

	// backgroundSemaphore is the budget of ProposeBackground. Callers wait for it in order, while they hold
	// backgroundLock, so that small calls cannot starve a large one.
	backgroundSemaphore *memory.Pool
	backgroundLock      chan struct{}

	callPool          sync.Pool
	freeEntries       chan *inflightEntry // capacity maxInflightEntries+1: one being filled, the others in flight
	entriesToComplete chan *inflightEntry // capacity maxInflightEntries, in the order of the log
	encodeBuf         []byte

	mu               sync.Mutex
	inflightEntrySet map[*inflightEntry]struct{}
}

// New makes a proposer that is closed: it refuses calls until StartAccepting.
func New(cfg Config) *Proposer {
	p := &Proposer{
		cfg:               cfg,
		queue:             newCallQueue(cfg),
		metrics:           newMetrics(cfg.Registerer),
		freeEntries:       make(chan *inflightEntry, maxInflightEntries+1),
		entriesToComplete: make(chan *inflightEntry, maxInflightEntries),
		inflightEntrySet:  map[*inflightEntry]struct{}{},

		backgroundSemaphore: memory.NewPool("background", maxInflightEntries*budgetUnitsPerFullEntry),
		backgroundLock:      make(chan struct{}, 1),
	}
	p.callPool.New = func() any { return &proposeCall{done: make(chan struct{}, 1)} }
	for range maxInflightEntries + 1 {
		p.freeEntries <- &inflightEntry{}
	}
	return p
}

// StartAccepting lets calls in.
func (p *Proposer) StartAccepting() { p.queue.open() }

// StopAccepting refuses new calls with err, and those that wait: nothing of them was recorded.
// What is in flight gets its answer.
func (p *Proposer) StopAccepting(err error) { p.queue.close(err) }

// Shutdown closes the proposer for good; Run returns.
func (p *Proposer) Shutdown(err error) { p.queue.shutdown(err) }

// QueuedItemCount returns how many commands wait.
func (p *Proposer) QueuedItemCount() int { return p.queue.queuedItems() }

// QueueStats returns how many commands have ever come, and how many of them wait.
func (p *Proposer) QueueStats() (total, queued uint64) { return p.queue.stats() }

// InFlightEntryCount returns how many entries are proposed and not answered.
func (p *Proposer) InFlightEntryCount() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.inflightEntrySet)
}

// Run proposes until Shutdown is called, and returns when everything in flight has its answer.
func (p *Proposer) Run() {
	var wg sync.WaitGroup
	wg.Go(p.completeLoop)
	p.proposeLoop()
	wg.Wait()
}

// Propose records items and waits for their results.
func (p *Proposer) Propose(ctx context.Context, items []command.Item) ([]command.Result, error) {
	if len(items) == 0 {
		return nil, nil
	}
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	size, err := validatedSize(items)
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
		<-c.done // the answer came at the same moment
	}
	results, err := c.results, c.err
	p.returnCallToPool(c)
	return results, err
}

func (p *Proposer) returnCallToPool(c *proposeCall) {
	c.reset()
	p.callPool.Put(c)
}

// validatedSize checks what the decoder would refuse, because that would stop every node,
// and returns an upper bound of the encoded size.
func validatedSize(items []command.Item) (int, error) {
	size := 0
	for i := range items {
		switch {
		case items[i].Command == nil:
			return 0, fmt.Errorf("propose: item %d has no command", i)
		case items[i].Request != nil && (items[i].Request.ID == "" || len(items[i].Request.ID) > command.MaxRequestIDBytes):
			return 0, job.Errorf(job.Invalid, "request_id_too_long", "a request id may have 1 to %d bytes, this one has %d",
				command.MaxRequestIDBytes, len(items[i].Request.ID))
		case len(items[i].Namespace) > command.MaxNameBytes || len(items[i].Actor) > command.MaxNameBytes:
			return 0, job.Errorf(job.Invalid, "name_too_long", "the name of a namespace or a token may have %d bytes", command.MaxNameBytes)
		}
		n := items[i].MaxEncodedSize()
		if n > maxItemBytes {
			return 0, job.Errorf(job.TooLarge, "command_too_large", "the request is recorded as one piece and may have %d MiB", maxItemBytes>>20)
		}
		size += n
	}
	return size, nil
}

// proposeLoop fills and proposes entries until the queue has ended.
func (p *Proposer) proposeLoop() {
	defer close(p.entriesToComplete)
	for {
		e := <-p.freeEntries
		if !p.queue.nextEntry(e) {
			return
		}
		e.onResults = p.cfg.PrepareEntry(e.items)
		p.metrics.entryItems.Observe(float64(len(e.items)))
		data, err := p.encode(e.items)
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

// encode returns a log entry of exactly the size needed: raft keeps it for a while.
func (p *Proposer) encode(items []command.Item) ([]byte, error) {
	e := command.Entry{LeaderTime: job.TimeOf(wallclock.Now()), WriterVersion: p.cfg.Version, Items: items}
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
			err = fmt.Errorf("the state machine gave %d results for %d commands", len(results), len(e.items))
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

// AbortInFlight answers everything in flight, because raft never will.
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

// AwaitApply waits for raft's answer, and says what it means for the caller.
func AwaitApply(f raft.ApplyFuture) ([]command.Result, error) {
	err := f.Error()
	switch {
	case err == nil:
		if results, ok := f.Response().([]command.Result); ok {
			return results, nil
		}
		return nil, job.ErrOutcomeUnknown // the machine has failed; the node is about to end
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return nil, job.ErrNotLeader // raft refused before writing anything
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

// Drain waits until everything in flight has its answer. It reports false when ctx
// has ended before.
func (p *Proposer) Drain(ctx context.Context) bool {
	for {
		if p.InFlightEntryCount() == 0 {
			return true
		}
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return false
		}
	}
}
