package budget

import (
	"context"
	"errors"
	"math"
)

// ErrExceeded is returned by [Budget.Err] when the budget has run out of steps.
var ErrExceeded = errors.New("work limit exceeded")

// stepsPerCancelCheck is the number of steps between two checks for cancellation.
const stepsPerCancelCheck = 1000

// Budget is a number of steps that may be spent. It is not safe for concurrent use. A nil Budget is
// unlimited.
type Budget struct {
	stepLimit, stepsUsed int
	parent               *Budget
	contextErr           func() error
	nextCancelCheckStep  int
	err                  error
}

// New returns a budget of the given number of steps. Spending also fails once ctx is cancelled.
func New(ctx context.Context, steps int) *Budget {
	return &Budget{stepLimit: steps, contextErr: ctx.Err}
}

// WithLimit returns a budget of the given number of steps, for work that is too short to need
// cancellation.
func WithLimit(steps int) *Budget { return &Budget{stepLimit: steps} }

// Unlimited returns a budget without a limit, for measuring work that is limited by other means.
func Unlimited() *Budget { return WithLimit(math.MaxInt) }

// Child returns a child budget with its own limit. Steps spent from the child are also spent from b.
func (b *Budget) Child(steps int) *Budget { return &Budget{stepLimit: steps, parent: b} }

// Extend raises the limit of b, but not of its parent. An exhausted budget stays exhausted.
func (b *Budget) Extend(steps int) { b.stepLimit += steps }

// Spend deducts steps from the budget and reports whether the work may proceed. Once it has
// returned false, all later calls return false.
func (b *Budget) Spend(steps int) bool {
	switch {
	case b == nil:
		return true
	case b.err != nil:
		return false
	case steps > b.stepLimit-b.stepsUsed:
		// The cost exceeds the remaining budget, so reject the work. Also charge all remaining
		// steps, because the caller had to measure its input to compute the cost. That measurement
		// may itself have taken this many steps.
		b.parent.Spend(b.stepLimit - b.stepsUsed)
		b.stepsUsed = b.stepLimit
		b.err = ErrExceeded
		return false
	case !b.parent.Spend(steps):
		b.err = b.parent.err
		return false
	}

	b.stepsUsed += steps
	if b.contextErr != nil && b.stepsUsed >= b.nextCancelCheckStep {
		b.nextCancelCheckStep = b.stepsUsed + stepsPerCancelCheck
		b.err = b.contextErr()
	}
	return b.err == nil
}

// SpendWithoutParent deducts steps from b but not from the parent budget, and reports whether b had
// enough steps.
//
// Use it when a result comes from a cache. The parent is not charged, because no real work is done.
// b is still charged, so that it runs out at the same point with or without the cache.
func (b *Budget) SpendWithoutParent(steps int) bool {
	b.stepLimit = max(b.stepLimit-steps, b.stepsUsed-1)
	if b.stepLimit < b.stepsUsed && b.err == nil {
		b.err = ErrExceeded
	}
	return b.err == nil
}

// Remaining returns the number of steps that can still be spent. b must not be nil.
func (b *Budget) Remaining() int {
	switch {
	case b.err != nil:
		return 0
	case b.parent != nil:
		return min(b.stepLimit-b.stepsUsed, b.parent.Remaining())
	}
	return b.stepLimit - b.stepsUsed
}

// Used returns the number of steps spent so far. b must not be nil.
func (b *Budget) Used() int { return b.stepsUsed }

// Err returns ErrExceeded or the context's error if Spend has returned false, and nil otherwise.
func (b *Budget) Err() error {
	if b == nil {
		return nil
	}
	return b.err
}
