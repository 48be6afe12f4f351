package proposer

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// load measures a set of commands.
type load struct {
	items    int
	bytes    int // an upper bound on the encoded size
	rowBytes int // the size of the rows that must be loaded to apply the commands
}

func (l load) plus(other load) load {
	return load{l.items + other.items, l.bytes + other.bytes, l.rowBytes + other.rowBytes}
}

func (l load) minus(other load) load {
	return load{l.items - other.items, l.bytes - other.bytes, l.rowBytes - other.rowBytes}
}

// hasRoomFor reports whether extra can be added to l within limit. An empty load has room for anything.
func (l load) hasRoomFor(extra, limit load) bool {
	free := limit.minus(l.plus(extra))
	return l.items == 0 || min(free.items, free.bytes, free.rowBytes) >= 0
}

// call is a list of commands that stay together in one log entry or forwarded request.
type call struct {
	items     []command.Item
	load      load
	hasResult bool // see resultLinger
	queuedAt  time.Time
	// claimed is set when the call is put in a batch or its caller withdraws it, whichever is first.
	claimed atomic.Bool

	done          chan struct{} // closed when the fields below are set
	results       []command.Result
	err           error
	leaderApplied uint64 // for a forwarded call, the leader's applied index when it responded
}

func newCall(items []command.Item, bytes, rowBytes int) *call {
	return &call{
		items:     items,
		load:      load{items: len(items), bytes: bytes, rowBytes: rowBytes},
		hasResult: hasResult(items),
		done:      make(chan struct{}),
	}
}

// claim reports whether the caller is the first to claim c.
func (c *call) claim() bool { return !c.claimed.Swap(true) }

func (c *call) finish(results []command.Result, err error) {
	c.results = results
	c.err = err
	close(c.done)
}

// outcomeUnknown returns the error for a call that failed after some of it may have been committed.
func outcomeUnknown(cause error) error { return fmt.Errorf("%w: %w", job.ErrOutcomeUnknown, cause) }
