//go:build linux

package chaos

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// jump is a moment of the machine's clock at which the clock of a node was set. A
// decision that was on its way then may have been recorded with a time that lies
// before its planned one by so much.
type jump struct {
	at job.Time
	by job.Duration
	// back is how far the clock was set back; until it has come as far again the log's
	// time stands still.
	back job.Duration
}

// heldUp returns the earliest that a clock can have shown when the log's time was at:
// after a jump it stands still, until the clocks have come as far again.
func heldUp(jumps []jump) func(at job.Time) job.Time {
	return func(at job.Time) job.Time {
		least := at
		for _, j := range jumps {
			if at < j.at-onItsWay || at > j.at+job.Time(j.by)+onItsWay {
				continue
			}
			least = min(least, j.at-onItsWay, at-job.Time(j.back))
		}
		return least
	}
}

// ahead reports whether a moment was reckoned from a clock that had been set forward:
// whoever waits for it does so for as long as the clock was ahead.
func ahead(jumps []jump, at job.Time) bool {
	return slices.ContainsFunc(jumps, func(j jump) bool { return at > j.at && at <= j.at+job.Time(j.by)+reckonedOn })
}

// reckonedOn bounds for how long the clock stayed ahead, and what was delayed from it.
const reckonedOn = job.Time(time.Minute / time.Millisecond)

// onItsWay bounds how long a decision takes to be recorded, or an end to be known to
// who decides.
const onItsWay = job.Time(5 * job.Second)

// slackOf returns by how much a time in the log may lie too early.
func slackOf(jumps []jump) func(at job.Time) job.Time {
	return func(at job.Time) (most job.Time) {
		for _, j := range jumps {
			if d := at - j.at; d < onItsWay && d > -onItsWay {
				most = max(most, job.Time(j.by))
			}
		}
		return most
	}
}
