package due

import (
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/cron"
)

// maxCountedTicks is the maximum number of consecutive skipped ticks to count. If more ticks were
// skipped, the schedule's history reports the count as a lower bound.
const maxCountedTicks = 1000

// Progress records how far a schedule has been processed.
type Progress struct {
	// Every tick planned at or before Cursor has an outcome.
	Cursor job.Time
	// ResumedAt is when the latest pause ended. Ticks planned at or before that time do not fire.
	ResumedAt job.Time
	// Ticks planned at or before UnknownThrough do not fire, because they may have run before a restore.
	UnknownThrough job.Time
}

// DecideTicks returns the ticks of a schedule that are due but not yet processed, oldest first. It
// classifies each tick as paused, unknown, missed, fired or caught up. The schedule must not currently
// be paused. The caller is responsible for applying the overlap policy.
//
// The result may not cover all due ticks. Advance progress.Cursor past the returned ticks, and then
// call DecideTicks again.
// Ticks that were skipped during a pause or around a restore are returned first, as an entry of their own.
func DecideTicks(schedule *job.Schedule, rule *cron.Rule, progress Progress, now job.Time) []job.Tick {
	from := progress.Cursor
	if progress.ResumedAt > from {
		paused := summarizeSkippedTicks(rule, from, progress.ResumedAt, job.TickPaused, "the schedule was paused")
		if paused != nil {
			return paused
		}
		from = progress.ResumedAt
	}
	if progress.UnknownThrough > from {
		unknown := summarizeSkippedTicks(rule, from, progress.UnknownThrough, job.TickUnknown,
			"may have run between the backup and the restore")
		if unknown != nil {
			return unknown
		}
	}

	next := NextTick(rule, from)
	if next == 0 || JitteredFireTime(schedule, next) > now {
		return nil
	}

	// Choose the latest planned time to consider. The range includes at least the next tick, which
	// the check above found to be due.
	//
	// A later tick is included only after its planned time plus the maximum jitter. At that point,
	// all earlier ticks are due too, so jitter cannot make ticks fire out of order.
	through := max(next, now-job.Time(schedule.Jitter))
	chosen := selectCatchUpTicks(schedule, rule, from, through, now)
	if len(chosen) == 0 {
		return summarizeSkippedTicks(rule, from, through, job.TickMissed, missedReason(schedule.CatchUp))
	}

	var ticks []job.Tick
	if chosen[0] > next {
		ticks = summarizeSkippedTicks(rule, from, chosen[0]-1, job.TickMissed, missedReason(schedule.CatchUp))
	}
	for i, planned := range chosen {
		tick := job.Tick{Planned: planned, Count: 1, Action: job.TickFired}
		isSuperseded := i < len(chosen)-1 // a newer tick is already due
		if isLate(schedule, planned, now) || isSuperseded {
			tick.Action = job.TickCaughtUp
			tick.Reason = fmt.Sprintf("%s late", now.Sub(planned))
		}
		ticks = append(ticks, tick)
	}
	return ticks
}

// isLate reports whether the grace period of a tick has ended.
func isLate(schedule *job.Schedule, planned, now job.Time) bool {
	return now.Sub(JitteredFireTime(schedule, planned)) > job.TickGracePeriod
}

// summarizeSkippedTicks returns a single history entry that covers all ticks in (from, through], or
// nil if there are none.
func summarizeSkippedTicks(rule *cron.Rule, from, through job.Time, action job.TickAction, reason string) []job.Tick {
	first := NextTick(rule, from)
	if first == 0 || first > through {
		return nil
	}

	span := job.Tick{Planned: first, Count: 1, Action: action, Reason: reason}
	for t := NextTick(rule, first); t != 0 && t <= through; t = NextTick(rule, t) {
		span.Through = t
		if span.Count == maxCountedTicks {
			// Stop counting, and search for the last tick instead of iterating up to it. The range includes t.
			span.CountIsLowerBound = true
			span.Through = newestTicks(rule, t-1, through, 1)[0]
			break
		}
		span.Count++
	}
	return []job.Tick{span}
}

// selectCatchUpTicks returns the ticks in (from, through] that fire under the schedule's catch-up
// policy, oldest first.
func selectCatchUpTicks(schedule *job.Schedule, rule *cron.Rule, from, through, now job.Time) []job.Time {
	catchUp := schedule.CatchUp
	// Ignore the ticks before the catch-up window. The range excludes from, so subtract 1 to include the window's start.
	from = max(from, now-job.Time(catchUp.Window)-1)
	limit := 1
	if catchUp.Policy == job.CatchUpAll {
		limit = catchUp.Max
	}

	ticks := newestTicks(rule, from, through, limit)
	if catchUp.Policy == job.CatchUpNone && len(ticks) == 1 && isLate(schedule, ticks[0], now) {
		return nil
	}
	return ticks
}

func missedReason(c job.CatchUp) string {
	switch c.Policy {
	case job.CatchUpNone:
		return "not processed on time, and the catch_up policy is none"
	case job.CatchUpAll:
		return fmt.Sprintf("not processed on time, and the catch_up policy fires only the %d most recent ticks within the last %s",
			c.Max, c.Window)
	case job.CatchUpLast:
	}
	return fmt.Sprintf("not processed on time, and the catch_up policy fires only the most recent tick within the last %s", c.Window)
}

// tickIterator is the part of a *cron.Rule that iterates over ticks.
type tickIterator interface {
	Next(after time.Time) (time.Time, bool)
}

// NextTick returns the rule's first planned time later than the given time, or 0 if there is none.
func NextTick(r tickIterator, after job.Time) job.Time {
	next, ok := r.Next(after.Time())
	if !ok {
		return 0
	}
	return job.TimeOf(next)
}

// newestTicks returns up to n of the newest ticks in (after, through], oldest first.
//
// A rule can only be iterated forward. To avoid visiting every tick, a range with more than n ticks
// is split in half, and the later half is searched first. The search visits O(n log range) ticks,
// even if the ticks are unevenly distributed.
func newestTicks(rule tickIterator, after, through job.Time, n int) []job.Time {
	var ticks []job.Time
	for t := NextTick(rule, after); n > 0 && t != 0 && t <= through; t = NextTick(rule, t) {
		if len(ticks) == n {
			middle := ticks[0] + (through-ticks[0])/2
			later := newestTicks(rule, middle, through, n)
			if len(later) == n {
				return later
			}
			return append(newestTicks(rule, after, middle, n-len(later)), later...)
		}
		ticks = append(ticks, t)
	}
	return ticks
}

// JitteredFireTime returns the time at which a tick fires, which is its planned time plus the
// schedule's jitter.
func JitteredFireTime(s *job.Schedule, planned job.Time) job.Time {
	if s.Jitter == 0 {
		return planned
	}
	return planned.Add(job.DurationOf(cron.Jitter(hashKey(s), planned.Time(), s.Jitter.Duration())))
}

// CompileRule compiles the cron rule of a schedule. The result depends only on the schedule's namespace, name,
// interval anchor and definition. Any error is a *cron.Error.
func CompileRule(s *job.Schedule) (*cron.Rule, error) {
	return cron.New(cron.Config{
		Expressions:    s.Expressions,
		Zone:           s.Timezone,
		HashKey:        hashKey(s),
		IntervalAnchor: s.IntervalAnchor.Time(),
		Start:          s.Start.Time(),
		End:            s.End.Time(),
		Exclude:        s.Exclude,
	})
}

// hashKey returns the seed of a schedule's jitter and hashed fields. Changing it would move ticks.
func hashKey(s *job.Schedule) string {
	if s.Namespace == "" {
		return s.Name
	}
	return s.Namespace + "~" + s.Name
}

// SameTickTimes reports whether two schedules have the same expressions, time zone, exclusions and
// bounds.
func SameTickTimes(a, b *job.ScheduleSpec) bool {
	samePeriod := a.Timezone == b.Timezone && a.Start == b.Start && a.End == b.End
	return samePeriod && slices.Equal(a.Expressions, b.Expressions) && slices.Equal(a.Exclude, b.Exclude)
}
