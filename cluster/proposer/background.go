package proposer

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/chanutil"
)

// budgetUnitsPerFullEntry is how many budget units a full log entry costs. All ProposeBackground
// calls share one budget. An entry is full when it reaches one of its size limits, and a half-full
// entry costs half as much.
const budgetUnitsPerFullEntry = 1 << 20

// ProposeBackground is like Propose, but for low-priority work. All background calls share a
// budget, which limits how long they can delay other calls. The budget equals maxInflightEntries
// full log entries, and covers both queued and in-flight commands.
//
// A call that does not fit into one entry is proposed in parts. Other calls can run between the
// parts. Waiting calls take turns by the namespace and kind of their first command.
func (p *Proposer) ProposeBackground(ctx context.Context, items []command.Item) ([]command.Result, error) {
	if _, err := validateAndBoundSize(items); err != nil {
		return nil, err
	}
	var all []command.Result
	for len(items) > 0 {
		n, weight := p.nextBackgroundPartSize(items)
		results, err := p.proposeBackgroundPart(ctx, items[:n], weight)
		switch {
		case all == nil && (err != nil || n == len(items)):
			return results, err
		case err != nil:
			return nil, fmt.Errorf("%w: %w", job.ErrOutcomeUnknown, err) // earlier parts were committed
		}
		all, items = append(all, results...), items[n:]
	}
	return all, nil
}

// nextBackgroundPartSize returns how many items from the start of the slice fit into one entry. The
// count is at least one. It also returns the cost of those items in budget units (see
// budgetUnitsPerFullEntry).
func (p *Proposer) nextBackgroundPartSize(items []command.Item) (n int, weight int64) {
	for size := 0; n < min(len(items), p.cfg.MaxEntryItems); n++ {
		if size += items[n].MaxEncodedSize(); size > p.cfg.MaxEntryBytes && n > 0 {
			break
		}
	}
	n, touchedBytes := p.cfg.FitItemsInEntry(items[:n], p.cfg.MaxEntryTouchedRowBytes)
	size := 0
	for i := range n {
		size += items[i].MaxEncodedSize()
	}
	return n, max(budgetUnitsFor(n, p.cfg.MaxEntryItems), budgetUnitsFor(size, p.cfg.MaxEntryBytes), budgetUnitsFor(touchedBytes, p.cfg.MaxEntryTouchedRowBytes))
}

// budgetUnitsFor returns the number of background budget units for work that fills n/limit of an
// entry. It rounds up.
func budgetUnitsFor(n, limit int) int64 {
	return (int64(n)*budgetUnitsPerFullEntry + int64(limit) - 1) / int64(limit)
}

// proposeBackgroundPart waits until the background budget has at least weight free units, and then
// proposes the items.
func (p *Proposer) proposeBackgroundPart(ctx context.Context, items []command.Item, weight int64) ([]command.Result, error) {
	if err := p.background.acquire(ctx, laneKey{items[0].Namespace, items[0].Command.Kind()}, weight); err != nil {
		return nil, err
	}
	defer p.background.release(weight)
	return p.Propose(ctx, items)
}

// backgroundBudget is the budget that all ProposeBackground calls share. Callers wait in lanes, and
// the lanes take turns, so that a backlog in one lane does not delay the others.
type backgroundBudget struct {
	limit    int64
	used     atomic.Int64
	released chan struct{} // wakes the holder of turn
	// turn is held by the one caller that waits for units. This keeps a stream of small calls from
	// starving a large call.
	turn chan struct{}

	mu    sync.Mutex
	lanes map[laneKey]*lane
}

// laneKey identifies a lane. It includes the command kind, because some services batch the commands
// of many namespaces. For example, a batch of workflow transitions must not wait behind all the
// step results of the namespace that happens to come first in the batch.
type laneKey struct {
	namespace string
	kind      command.Kind
}

// lane exists only while it has callers.
type lane struct {
	// front is held by the one caller of the lane that competes for backgroundBudget.turn.
	front   chan struct{}
	callers int // guarded by backgroundBudget.mu
}

func newBackgroundBudget(units int64) *backgroundBudget {
	return &backgroundBudget{limit: units, released: make(chan struct{}, 1), turn: make(chan struct{}, 1), lanes: make(map[laneKey]*lane)}
}

// acquire waits for the caller's turn and then for weight units. It fails only if ctx is done.
func (b *backgroundBudget) acquire(ctx context.Context, key laneKey, weight int64) error {
	l := b.join(key)
	defer b.leave(key, l)
	if !lock(ctx, l.front) {
		return context.Cause(ctx)
	}
	defer func() { <-l.front }()
	if !lock(ctx, b.turn) {
		return context.Cause(ctx)
	}
	defer func() { <-b.turn }()
	for b.used.Load() > max(b.limit-weight, 0) {
		select {
		case <-b.released:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	b.used.Add(weight)
	return nil
}

func (b *backgroundBudget) release(weight int64) {
	b.used.Add(-weight)
	chanutil.Notify(b.released)
}

// lock acquires a channel that is used as a FIFO mutex. It returns false if ctx is done first.
func lock(ctx context.Context, mutex chan<- struct{}) bool {
	select {
	case mutex <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (b *backgroundBudget) join(key laneKey) *lane {
	b.mu.Lock()
	defer b.mu.Unlock()
	l := b.lanes[key]
	if l == nil {
		l = &lane{front: make(chan struct{}, 1)}
		b.lanes[key] = l
	}
	l.callers++
	return l
}

func (b *backgroundBudget) leave(key laneKey, l *lane) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l.callers--; l.callers == 0 {
		delete(b.lanes, key)
	}
}
