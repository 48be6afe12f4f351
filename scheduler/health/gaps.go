package health

import (
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
)

// maxCachedGaps bounds a gapCache.
const maxCachedGaps = 10_000

// LongestGap returns the longest time between two future ticks of s, including jitter.
func LongestGap(s *model.Schedule, now job.Time) job.Duration {
	rule, err := due.CompileRule(s.Public())
	if err != nil {
		return 0
	}
	return job.DurationOf(rule.LongestGap(now.Time())) + s.Jitter
}

// SuggestNoSuccessFor returns a value for AlertSpec.NoSuccessFor that leaves a job time to finish after a gap.
func SuggestNoSuccessFor(gap job.Duration) job.Duration { return gap + min(gap/2, 2*job.Hour) }

// gapCache holds the results of LongestGap, which can take milliseconds, for up to a day.
type gapCache map[gapKey]job.Duration

type gapKey struct {
	schedule job.ID
	revision uint64
	day      job.Duration
}

func (c gapCache) get(s *model.Schedule, now job.Time) job.Duration {
	if len(c) >= maxCachedGaps {
		clear(c)
	}

	key := gapKey{schedule: s.ID, revision: s.Rev, day: now.Sub(s.CreatedAt) / job.Day}
	if _, ok := c[key]; !ok {
		c[key] = LongestGap(s, now)
	}
	return c[key]
}

// checkAlertGap reports an alert whose NoSuccessFor has become too short for its schedule. As in
// checkAlertSubject, the alert itself can send the condition.
func (c *Checker) checkAlertGap(n *namespace, alert *model.Alert) {
	s, _ := c.cfg.Machine.Schedule(model.KeyOf(alert.Namespace, alert.Schedule))
	if s == nil || alert.NoSuccessFor == 0 {
		return
	}

	if gap := c.gaps.get(s, n.now); alert.NoSuccessFor <= gap {
		n.add(api.Condition{
			ID:       DeliveryConditionID(alert) + DeletedSubjectSuffix,
			Kind:     api.ConditionDeliveryFailing,
			Severity: api.SeverityWarning,
			Schedule: s.Name,
			Cause: fmt.Sprintf("Alert %s expects a success every %s, but the ticks of schedule %s can be %s apart.",
				alert.Name, alert.NoSuccessFor, s.Name, gap),
			Fix: fmt.Sprintf("To avoid false alarms, set the alert again with --no-success-for %s.", SuggestNoSuccessFor(gap)),
		})
	}
}
