package budget

import (
	"context"
	"errors"
	"testing"
)

func TestSubBudgetSpendsFromParent(t *testing.T) {
	parent := New(t.Context(), 100)
	first := parent.Child(60)
	if !first.Spend(50) || first.Spend(1000) || first.Spend(0) || !errors.Is(first.Err(), ErrExceeded) {
		t.Fatalf("first sub-budget: used %d, error %v", first.Used(), first.Err())
	}
	if parent.Err() != nil || parent.Remaining() != 40 {
		t.Fatalf("after a sub-budget was exceeded, the parent has %d steps and error %v; want 40 and nil", parent.Remaining(), parent.Err())
	}
	second := parent.Child(60)
	if second.Remaining() != 40 || second.Spend(41) || !errors.Is(parent.Err(), ErrExceeded) {
		t.Fatal("a sub-budget spent more than its parent had")
	}
}

func TestCancellation(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	b := New(ctx, 1<<30).Child(1 << 30)
	b.Spend(1)
	cancel()
	for b.Spend(1) {
		if b.Used() > 2*stepsPerCancelCheck {
			t.Fatal("the budget ignores cancellation")
		}
	}
	if !errors.Is(b.Err(), context.Canceled) {
		t.Fatal(b.Err())
	}
}
