package proposer

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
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
// parts.
func (p *Proposer) ProposeBackground(ctx context.Context, items []command.Item) ([]command.Result, error) {
	if _, err := validatedSize(items); err != nil {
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
	select {
	case p.backgroundLock <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	err := p.backgroundSemaphore.AcquireWait(ctx, weight)
	<-p.backgroundLock
	if err != nil {
		return nil, err
	}
	defer p.backgroundSemaphore.Release(weight)
	return p.Propose(ctx, items)
}
