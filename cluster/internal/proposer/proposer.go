package proposer

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/metric"
	"github.com/orrery-io/orrery/internal/wallclock"
)

// maxItemBytes limits the size of a single command to protect the log. User-facing limits are
// enforced earlier, when a request is received.
const maxItemBytes = 64 << 20

// With two entries in flight, the disk writes the second while the state machine applies the first.
// Fewer than minItemsToPipeline commands would not justify another fsync.
const (
	maxInflightEntries = 2
	minItemsToPipeline = 256
)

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
	cfg           Config
	queue         *callQueue
	background    *backgroundBudget
	commitSeconds prometheus.Histogram
	encodeBuf     []byte
}

// New returns a Proposer that rejects calls until StartAccepting is called.
func New(cfg Config) *Proposer {
	maxEntry := load{items: cfg.MaxEntryItems, bytes: cfg.MaxEntryBytes, rowBytes: cfg.MaxEntryTouchedRowBytes}
	p := &Proposer{
		cfg: cfg,
		queue: newCallQueue(queueLimits{
			maxQueued:          load{items: cfg.MaxQueuedItems, bytes: cfg.MaxQueuedBytes, rowBytes: math.MaxInt},
			maxBatch:           maxEntry,
			maxInflight:        maxInflightEntries,
			minItemsToPipeline: minItemsToPipeline,
		}),
		background: &backgroundBudget{
			limit:    maxEntry.plus(maxEntry),
			front:    make(chan struct{}, 1),
			released: make(chan struct{}, 1),
		},
		commitSeconds: metric.Histogram(cfg.Registerer, "orrery_cluster_commit_seconds",
			"Time from proposing a log entry until it is applied.",
			metric.DurationBuckets(100*time.Microsecond, 30*time.Second)),
	}
	p.StopAccepting(job.ErrNotLeader)
	return p
}

// StartAccepting makes the proposer accept calls.
func (p *Proposer) StartAccepting() { p.queue.setRejection(nil) }

// StopAccepting rejects new and queued calls with err, without committing them. In-flight entries
// still complete.
func (p *Proposer) StopAccepting(err error) { p.queue.setRejection(err) }

// Shutdown permanently rejects calls with err and makes Run return.
func (p *Proposer) Shutdown(err error) { p.queue.shutdown(err) }

// Run proposes entries until Shutdown is called, and returns when all in-flight entries have
// completed.
func (p *Proposer) Run() {
	proposed := make(chan *entry, maxInflightEntries) // in log order
	go func() {
		defer close(proposed)
		for calls := p.queue.nextBatch(); calls != nil; calls = p.queue.nextBatch() {
			proposed <- p.startEntry(calls)
		}
	}()

	for e := range proposed {
		p.finishEntry(e)
	}
}

// Propose queues items and waits until they have been committed and applied. It returns one result
// per item.
func (p *Proposer) Propose(ctx context.Context, items []command.Item) ([]command.Result, error) {
	calls, err := p.split(items)
	if len(calls) == 0 {
		return nil, err
	}
	return p.queue.submit(ctx, calls...)
}

// validate returns an error for any item that the decoder would reject. Such an item must not reach
// the log, because an entry that cannot be decoded would stop every node.
func validate(items []command.Item) error {
	for i := range items {
		item := &items[i]
		switch {
		case item.Command == nil:
			return fmt.Errorf("propose: item %d has no command", i)
		case item.Request != nil && (item.Request.ID == "" || len(item.Request.ID) > command.MaxRequestIDBytes):
			return job.Errorf(job.Invalid, "request_id_too_long", "a request ID must be 1 to %d bytes long, got %d",
				command.MaxRequestIDBytes, len(item.Request.ID))
		case len(item.Namespace) > command.MaxNameBytes || len(item.Actor) > command.MaxNameBytes:
			return job.Errorf(job.Invalid, "name_too_long", "a namespace or token name must be at most %d bytes long",
				command.MaxNameBytes)
		case item.MaxEncodedSize() > maxItemBytes:
			return job.Errorf(job.TooLarge, "command_too_large",
				"the request is too large: it is stored as a single command, which is limited to %d MiB", maxItemBytes>>20)
		}
	}
	return nil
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
		p.encodeBuf = nil // don't retain the memory of one oversized command
	}
	return command.Compress(b), nil
}

// AbortInFlight fails all in-flight calls with job.ErrOutcomeUnknown. It is used when Raft will
// never complete them.
func (p *Proposer) AbortInFlight() { close(p.queue.aborted) }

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

// Drain waits until no entries are in flight, including an entry that is about to be passed to
// Raft. It returns false if ctx is cancelled first.
func (p *Proposer) Drain(ctx context.Context) bool {
	return ctxutil.Poll(ctx, time.Millisecond, func() bool { return p.Stats().InFlightEntries == 0 })
}

// split validates items and divides them into calls that each fit into one entry.
func (p *Proposer) split(items []command.Item) (calls []*call, _ error) {
	if err := validate(items); err != nil {
		return nil, err
	}

	for len(items) > 0 {
		// Take the items that fit the limits on count and encoded size, and then shorten the list if
		// applying it would load too many rows.
		count, size := PrefixWithin(sliceutil.First(items, p.cfg.MaxEntryItems), p.cfg.MaxEntryBytes)
		fitting, rowBytes := p.cfg.FitItemsInEntry(items[:count], p.cfg.MaxEntryTouchedRowBytes)
		if fitting < count {
			count, size = PrefixWithin(items[:fitting], size)
		}
		calls = append(calls, newCall(items[:count], size, rowBytes))
		items = items[count:]
	}
	return calls, nil
}

// PrefixWithin returns how many items from the start of the slice fit into maxBytes, and an upper
// bound on their encoded size. The first item always fits.
func PrefixWithin(items []command.Item, maxBytes int) (n, size int) {
	for ; n < len(items); n++ {
		next := size + items[n].MaxEncodedSize()
		if next > maxBytes && n > 0 {
			break
		}
		size = next
	}
	return n, size
}

// entry is a log entry in flight.
type entry struct {
	calls      []*call
	items      []command.Item
	onResults  func([]command.Result, error)
	proposedAt time.Time
	future     raft.ApplyFuture // nil if encodeErr is set
	encodeErr  error
}

// startEntry passes the calls to Raft as one entry.
func (p *Proposer) startEntry(calls []*call) *entry {
	lists := make([][]command.Item, len(calls))
	for i, c := range calls {
		lists[i] = c.items
	}
	e := &entry{calls: calls, items: slices.Concat(lists...)}
	e.onResults = p.cfg.PrepareEntry(e.items)

	data, err := p.encodeEntry(e.items)
	e.proposedAt = time.Now()
	e.encodeErr = err
	if err == nil {
		e.future = p.cfg.ApplyToRaft(data)
	}
	return e
}

// finishEntry waits for the results of e and delivers them.
func (p *Proposer) finishEntry(e *entry) {
	var results []command.Result
	err := e.encodeErr
	if err == nil {
		results, err = AwaitApply(e.future)
	}
	if err == nil && len(results) != len(e.items) {
		p.cfg.Fail(fmt.Errorf("the state machine returned %d results for %d commands", len(results), len(e.items)))
		err = job.ErrOutcomeUnknown
	}

	p.commitSeconds.Observe(time.Since(e.proposedAt).Seconds())
	e.onResults(results, err)
	e.deliver(results, err)
	p.queue.batchDone()
	if err == nil {
		p.cfg.OnCommit()
	}
}

func (e *entry) deliver(results []command.Result, err error) {
	for _, c := range e.calls {
		n := min(len(c.items), len(results)) // a failed entry has no results
		c.finish(results[:n:n], err)         // the capacity keeps one caller's append out of the next caller's results
		results = results[n:]
	}
}

// Stats describes a Proposer's backlog.
type Stats struct {
	QueuedItems, InFlightEntries int
	// QueueDelay is how long the oldest queued call has waited.
	QueueDelay time.Duration
}

// Stats returns the current backlog.
func (p *Proposer) Stats() Stats {
	q := p.queue
	q.mu.Lock()
	defer q.mu.Unlock()

	stats := Stats{QueuedItems: q.queued.items, InFlightEntries: q.inflight}
	if len(q.calls) > 0 {
		stats.QueueDelay = time.Since(q.calls[0].queuedAt)
	}
	return stats
}
