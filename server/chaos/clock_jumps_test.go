//go:build linux

package chaos

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// clockJump records a change of a node's clock. jumpedAt is the time of the change on the machine's
// real clock. A tick that was being processed at that time may be recorded up to forwardBy before
// its planned time.
type clockJump struct {
	jumpedAt  job.Time
	forwardBy job.Duration
	// backwardBy is how far the clock was set back. The timestamps in the Raft log never decrease,
	// so they stop advancing until the clock catches up.
	backwardBy job.Duration
}

// earliestClockFunc returns a function that takes a Raft log timestamp and returns the earliest
// time that the wall clock may have shown when the entry was written. After a clock jump, the log
// can be ahead of the wall clock, because log timestamps never decrease.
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

// isInForwardJump reports whether the given time may have been computed while a node's clock was
// set forward. Work scheduled for such a time starts late by the size of the jump.
func isInForwardJump(jumps []clockJump, at job.Time) bool {
	return slices.ContainsFunc(jumps, func(j clockJump) bool {
		return at > j.jumpedAt && at <= j.jumpedAt+job.Time(j.forwardBy)+forwardJumpMargin
	})
}

// forwardJumpMargin is how far past the target of a forward clock jump a time may lie and still be
// attributed to that jump. It must cover how long the clock stays set forward, plus any delay that
// the node adds when it schedules work.
const forwardJumpMargin = job.Time(time.Minute / time.Millisecond)

// maxDecisionDelay is an upper bound on how long it takes to record a tick, and on how long the
// scheduler takes to notice that a job has finished.
const maxDecisionDelay = job.Time(5 * job.Second)

// maxClockLagFunc returns a function that reports how far a Raft log timestamp may lag behind a
// node's clock because of a clock jump. The lag is zero unless the timestamp is within
// maxDecisionDelay of a jump.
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
