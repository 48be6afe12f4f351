//go:build linux

package chaos

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// clockJump is a moment of the machine's clock at which the clock of a node was set. A
// decision that was on its way then may have been recorded with a time that lies
// before its planned one by so much.
type clockJump struct {
	jumpedAt  job.Time
	forwardBy job.Duration
	// backwardBy is how far the clock was set back; until it has come as far again the log's
	// time stands still.
	backwardBy job.Duration
}

// earliestClockFunc returns the earliest that a clock can have shown when the log's time was at:
// after a jump it stands still, until the clocks have come as far again.
func earliestClockFunc(jumps []clockJump) func(at job.Time) job.Time {
	return func(at job.Time) job.Time {
		earliest := at
		for _, j := range jumps {
			if at < j.jumpedAt-maxDecisionDelay || at > j.jumpedAt+job.Time(j.forwardBy)+maxDecisionDelay {
				continue
			}
			earliest = min(earliest, j.jumpedAt-maxDecisionDelay, at-job.Time(j.backwardBy))
		}
		return earliest
	}
}

// isInForwardJump reports whether a moment was reckoned from a clock that had been set forward:
// whoever waits for it does so for as long as the clock was ahead.
func isInForwardJump(jumps []clockJump, at job.Time) bool {
	return slices.ContainsFunc(jumps, func(j clockJump) bool {
		return at > j.jumpedAt && at <= j.jumpedAt+job.Time(j.forwardBy)+forwardJumpMargin
	})
}

// forwardJumpMargin bounds for how long the clock stayed ahead, and what was delayed from it.
const forwardJumpMargin = job.Time(time.Minute / time.Millisecond)

// maxDecisionDelay bounds how long a decision takes to be recorded, or an end to be known to
// who decides.
const maxDecisionDelay = job.Time(5 * job.Second)

// maxClockLagFunc returns by how much a time in the log may lie too early.
func maxClockLagFunc(jumps []clockJump) func(at job.Time) job.Time {
	return func(at job.Time) (slack job.Time) {
		for _, j := range jumps {
			if d := at - j.jumpedAt; d < maxDecisionDelay && d > -maxDecisionDelay {
				slack = max(slack, job.Time(j.forwardBy))
			}
		}
		return slack
	}
}
