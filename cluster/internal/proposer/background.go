package proposer

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// ProposeBackground is like Propose, but for low-priority work. All background calls share a budget of
// two full log entries, queued or in flight, which limits how long they can delay other calls. Items
// that do not fit into one entry are proposed in parts, and other calls can run between the parts.
func (p *Proposer) ProposeBackground(ctx context.Context, items []command.Item) (allResults []command.Result, _ error) {
	calls, err := p.split(items)
	if err != nil {
		return nil, err
	}

	for i, c := range calls {
		results, err := p.submitInBackground(ctx, c)
		if err != nil && i > 0 { // the earlier parts are committed
			return nil, outcomeUnknown(err)
		}
		if err != nil {
			return nil, err
		}
		allResults = append(allResults, results...)
	}
	return allResults, nil
}

func (p *Proposer) submitInBackground(ctx context.Context, c *call) ([]command.Result, error) {
	if !p.background.acquire(ctx, c.load) {
		return nil, context.Cause(ctx)
	}
	defer p.background.release(c.load)
	return p.queue.submit(ctx, c)
}

// backgroundBudget is a FIFO semaphore.
type backgroundBudget struct {
	limit    load
	front    chan struct{} // held by the first waiter, so that small calls cannot starve a large one
	released chan struct{} // wakes the holder of front

	mu   sync.Mutex
	used load
}

// acquire returns false if ctx ends first.
func (b *backgroundBudget) acquire(ctx context.Context, need load) bool {
	if !chanutil.Acquire(ctx, b.front) {
		return false
	}
	defer func() { <-b.front }()

	for !b.tryAcquire(need) {
		if !chanutil.Wait(ctx, b.released) {
			return false
		}
	}
	return true
}

func (b *backgroundBudget) tryAcquire(need load) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	ok := b.used.hasRoomFor(need, b.limit)
	if ok {
		b.used = b.used.plus(need)
	}
	return ok
}

func (b *backgroundBudget) release(held load) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used = b.used.minus(held)
	chanutil.Notify(b.released)
}
