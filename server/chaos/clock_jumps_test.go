//go:build linux

package chaos

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// clockJump records a change of a node's clock. jumpedAt is the real time at which the change
// happened. forwardBy is how far the clock was set forward. A tick that was being processed during
// the jump may be recorded as early by up to that amount.
type clockJump struct {
	jumpedAt  job.Time
	forwardBy job.Duration
	// backwardBy is how far the clock was set back. The timestamps in the Raft log never decrease,
	// so they stop advancing until the clock catches up.
	backwardBy job.Duration
}

// earliestClockFunc returns a function that converts a Raft log timestamp to a lower bound on the
// wall clock time at which the entry was written. The two times can differ after a clock jump. Log
// timestamps never decrease, so they stay ahead when the wall clock moves back.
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

// isInForwardJump reports whether a node may have computed the given timestamp while its clock was
// set ahead. If the clock was one hour ahead, for example, work scheduled for that timestamp starts
// one hour late.
func isInForwardJump(jumps []clockJump, at job.Time) bool {
	return slices.ContainsFunc(jumps, func(j clockJump) bool {
		return at > j.jumpedAt && at <= j.jumpedAt+job.Time(j.forwardBy)+forwardJumpMargin
	})
}

// forwardJumpMargin decides which timestamps are attributed to a forward clock jump. After a jump
// to time T, these are the timestamps up to T plus this margin. The margin must cover how long the
// clock stays set forward, plus any delay that the node adds when it schedules work.
const forwardJumpMargin = job.Time(time.Minute / time.Millisecond)

// maxDecisionDelay is an upper bound on how long it takes to record a tick, and on how long the
// scheduler takes to notice that a job has finished.
const maxDecisionDelay = job.Time(5 * job.Second)

// maxClockLagFunc returns a function that computes the tolerance for a Raft log timestamp: how far
// a clock jump may have left the timestamp behind a node's clock. The tolerance is zero if no jump
// occurred within maxDecisionDelay of the timestamp.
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
