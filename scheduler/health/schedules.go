package health

import (
	"cmp"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// ScheduleOverdue returns a schedule_missed condition if s has gone longer than within without a
// success. The period starts again when the schedule is created or resumed. A paused or ended
// schedule is never overdue.
func ScheduleOverdue(s *model.Schedule, within job.Duration, now job.Time) (api.Condition, bool) {
	start, last := max(s.CreatedAt, s.LastResumedAt), "It has no recorded success."
	if r := s.OutcomesOrZero().LastSuccess; r != nil {
		start, last = max(start, r.FinishedAt), "Its last success was at "+r.FinishedAt.String()+"."
	}
	if !s.Active() || now.Sub(start) <= within {
		return api.Condition{}, false
	}
	c := newScheduleCondition(api.ConditionScheduleMissed, s)
	c.ID += "/overdue"
	c.Since = start + job.Time(within)
	c.Cause = fmt.Sprintf("Schedule %s has not succeeded in %s. %s", s.Name, within, last)
	c.Fix = fmt.Sprintf("Check its results and ticks with %s. After you fix the cause, run %s.", scheduleCommand("show", s), scheduleCommand("run", s))
	return c, true
}

// newScheduleCondition returns a warning about s without a cause or a fix.
func newScheduleCondition(kind string, s *model.Schedule) api.Condition {
	namespace := cmp.Or(s.Namespace, job.DefaultNamespace)
	c := api.Condition{ID: kind + "/" + namespace + "/" + s.Name, Kind: kind, Severity: api.SeverityWarning, Namespace: namespace, Schedule: s.Name, Workflow: s.Workflow}
	if s.Workflow == "" {
		c.Queue, c.Type = s.Template.Queue, s.Template.Type
	}
	return c
}

// scheduleCommand returns a quoted `orrery schedule` command line for s.
func scheduleCommand(verb string, s *model.Schedule) string {
	line := "orrery schedule " + verb + " " + s.Name
	if s.Namespace != "" {
		line += " --namespace " + s.Namespace
	}
	return "`" + line + "`"
}
