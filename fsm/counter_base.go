package fsm

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// A restore or a recovery discards history, and with it the record of the numbers that were
// issued. The cluster therefore continues from a base that is above all of them. The log index
// moves to the base, which covers fencing tokens, event IDs and most revisions. IDs, job and
// operation revisions and workflow versions follow. See docs/decisions/0028-counter-base.md.

const (
	// counterBaseEpochMillis is 2026-01-01 UTC in Unix milliseconds.
	counterBaseEpochMillis = 1_767_225_600_000
	// counterBasePerMilli is above the average rate at which a cluster can issue IDs or log indexes.
	counterBasePerMilli = 250
	// minCounterBaseJump is the least distance from the known numbers when the clock cannot be used. It is
	// 19 hours at counterBasePerMilli.
	minCounterBaseJump = 1 << 34
	// maxClockCounterBase is reached in 2052. A later clock is not used, so that a wrong one cannot
	// exhaust the 48 bits of an ID.
	maxClockCounterBase = 3 << 46
	// maxRestorableID leaves room for the IDs that are issued after the last possible restore.
	maxRestorableID = 1<<48 - 1<<44
)

// NextCounterBase returns the log index at which a cluster continues after a restore or a recovery. known
// is the highest log index or ID in the surviving state.
//
// With a correct clock, the result is above every number that any earlier history has issued. If the
// clock is evidently wrong, the result is at least minCounterBaseJump above known.
func NextCounterBase(known uint64, now time.Time) (uint64, error) {
	if known > maxRestorableID {
		return 0, job.Errorf(job.Invalid, "ids_exhausted", "the state has reached ID or log index %d, which leaves too few IDs to continue", known).
			WithHint("use an earlier backup and a new cluster")
	}
	ticks := uint64(now.UnixMilli()-counterBaseEpochMillis) * counterBasePerMilli //nolint:gosec // a time before the epoch wraps to above maxClockCounterBase
	if ticks > max(known, minCounterBaseJump) && ticks <= maxClockCounterBase {
		return ticks, nil
	}
	// Even a wrong clock advances, which separates two restores of the same backup.
	return known + minCounterBaseJump + ticks%minCounterBaseJump, nil
}
