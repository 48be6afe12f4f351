package fsm

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// A restore or recovery discards part of the cluster's history, so the cluster no longer knows
// every ID and log index that it issued. To avoid reusing those numbers, the cluster continues from
// a higher number, called the base.
//
// First, the log index jumps to the base. Fencing tokens, event IDs and most revisions are derived
// from the log index, so they jump automatically. The remaining counters are then raised to the
// base: IDs, job revisions, operation revisions and workflow versions. See
// docs/decisions/0028-counter-base.md.

const (
	// counterBaseEpochMillis is 2026-01-01 UTC in Unix milliseconds.
	counterBaseEpochMillis = 1_767_225_600_000
	// counterBasePerMilli is how much the counter base grows per millisecond of clock time. On
	// average, a cluster cannot issue IDs or log indexes this fast. The base therefore stays higher
	// than the numbers already issued.
	counterBasePerMilli = 250
	// minCounterBaseJump applies if the clock is wrong and cannot determine the counter base. The
	// base is then at least this much higher than every known ID and log index. At the rate of
	// counterBasePerMilli, the jump corresponds to 19 hours.
	minCounterBaseJump = 1 << 34
	// maxClockCounterBase is the highest base that may be derived from the clock. A correct clock
	// reaches this value in 2052. A clock that shows a later time is treated as wrong. Otherwise, a
	// clock set far in the future could exhaust the 48-bit ID space.
	maxClockCounterBase = 3 << 46
	// maxRestorableID is the highest ID or log index from which a cluster can be restored. It
	// leaves space for the IDs issued afterward.
	maxRestorableID = 1<<48 - 1<<44
)

// NextCounterBase returns the log index at which a cluster continues after a restore or recovery.
// The parameter "known" is the highest log index or ID in the surviving state.
//
// With a correct clock, the result is higher than every number that the cluster has ever issued. If
// the clock is clearly wrong, the result is at least known+minCounterBaseJump.
func NextCounterBase(known uint64, now time.Time) (uint64, error) {
	if known > maxRestorableID {
		return 0, job.Errorf(job.Invalid, "ids_exhausted", "the state has reached ID or log index %d, which leaves too few IDs to continue; "+
			"rebuild the cluster from an earlier backup with `orrery cluster recover --from-backup`", known)
	}

	// A time before the epoch wraps to above maxClockCounterBase.
	ticks := uint64(now.UnixMilli()-counterBaseEpochMillis) * counterBasePerMilli
	if ticks > max(known, minCounterBaseJump) && ticks <= maxClockCounterBase {
		return ticks, nil
	}

	// The clock is wrong, so compute the base from the highest known number instead. Add
	// ticks%minCounterBaseJump so that two restores of the same backup get different bases. This
	// works because even a wrong clock advances.
	return known + minCounterBaseJump + ticks%minCounterBaseJump, nil
}
