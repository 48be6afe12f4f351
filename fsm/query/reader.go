package query

import (
	"context"

	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// Reader runs queries on the state of one node. It is safe for concurrent use.
type Reader struct {
	live  *tables.LiveState
	flush func(context.Context) error

	historyLimiter *historyLimiter
}

// NewReader returns a Reader for the given state. The flush function must make all applied entries
// visible in SQLite.
func NewReader(live *tables.LiveState, flush func(context.Context) error) *Reader {
	return &Reader{live: live, flush: flush, historyLimiter: newHistoryLimiter()}
}
