package agent

import (
	"slices"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// attemptQueue holds attempts that have not started, in arrival order.
type attemptQueue []*attempt

// takeFirst removes and returns the first attempt that matches, or nil.
func (q *attemptQueue) takeFirst(matches func(*attempt) bool) *attempt {
	i := slices.IndexFunc(*q, matches)
	if i < 0 {
		return nil
	}
	at := (*q)[i]
	if i == 0 && len(*q) > 1 { // do not move thousands of prefetched attempts for each start
		(*q)[0] = nil
		*q = (*q)[1:]
	} else {
		*q = slices.Delete(*q, i, i+1)
	}
	return at
}

// recentAttempts holds at least the last minRecentAttempts attempts that the agent removed, so that a
// duplicate dispatch does not run one of them again. The zero value is an empty set.
type recentAttempts struct{ newer, older map[wire.Ack]bool }

const minRecentAttempts = 4096

func (r *recentAttempts) has(k wire.Ack) bool { return r.newer[k] || r.older[k] }

func (r *recentAttempts) add(k wire.Ack) {
	if r.newer == nil || len(r.newer) == minRecentAttempts {
		r.older, r.newer = r.newer, make(map[wire.Ack]bool, len(r.newer))
	}
	r.newer[k] = true
}
