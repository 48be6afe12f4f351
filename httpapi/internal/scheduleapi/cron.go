package scheduleapi

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/crondialect"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
)

// compileCronRule compiles a schedule's cron rule. If the definition is invalid, the error
// identifies the field and the position within the cron expression.
func compileCronRule(row *model.Schedule) (*cron.Rule, error) {
	rule, err := due.CompileRule(row.Public())
	if cronErr, ok := errors.AsType[*cron.Error](err); ok {
		return nil, rest.InvalidFields("invalid_schedule", cronFieldErrors(cronErr, &row.ScheduleSpec))
	}
	return rule, err
}

// checkDialect rejects expressions that were written for another scheduler. It accepts those that the
// old schedule, which may be nil, already has, so that a stricter release cannot break a deployment.
func checkDialect(s *model.ScheduleSpec, old *model.Schedule) error {
	var fields []job.FieldError
	for i, expression := range s.Expressions {
		if old != nil && slices.Contains(old.Expressions, expression) {
			continue
		}
		if problem := crondialect.Check(expression); problem != "" {
			fields = append(fields, job.FieldError{
				Pointer:  "/expressions/" + strconv.Itoa(i),
				Detail:   "is invalid: " + problem,
				Position: 1,
				Message:  problem,
			})
		}
	}
	if len(fields) == 0 {
		return nil
	}
	return rest.InvalidFields("invalid_schedule", fields)
}

// initialLease returns the shortest time between the next few ticks, up to the longest automatic lease. Waiting
// that long for a disconnected agent delays a command's next run by at most one tick.
func initialLease(rule *cron.Rule, now job.Time) job.Duration {
	const examinedTicks = 64
	lease := job.MaxAutomaticLease
	tick, _ := rule.Next(now.Time())
	for range examinedTicks {
		next, ok := rule.Next(tick)
		if !ok {
			break
		}
		lease = min(lease, job.DurationOf(next.Sub(tick)))
		tick = next
	}
	return lease
}

// cronFieldErrors converts cron errors to errors for the fields of the request body.
func cronFieldErrors(cronErr *cron.Error, s *model.ScheduleSpec) []job.FieldError {
	var fields []job.FieldError
	for _, f := range cronErr.FieldErrors {
		var list []string
		pointer := "/" + f.Field
		switch f.Field {
		case cron.FieldExpressions:
			list = s.Expressions
		case cron.FieldExclude:
			list = s.Exclude
		case cron.FieldZone:
			pointer = "/timezone"
		case cron.FieldEnd:
			pointer = "/end"
		}
		e := job.FieldError{Pointer: pointer, Detail: f.Message}
		if f.Index >= 0 && f.Index < len(list) {
			e.Pointer += "/" + strconv.Itoa(f.Index)
			e.Position = runePosition(list[f.Index], f.Offset)
			e.Detail = fmt.Sprintf("at position %d: %s", e.Position, f.Message)
			e.Message = f.Message
		} else if f.Field != cron.FieldZone { // the detail must read as a sentence after the field's name; a time zone message already does
			e.Detail = "is invalid: " + f.Message
		}
		fields = append(fields, e)
		if len(fields) == rest.MaxFieldErrors {
			break
		}
	}
	return fields
}

// runePosition converts a byte offset in text to a 1-based character position.
func runePosition(text string, offset int) int {
	return utf8.RuneCountInString(text[:max(0, min(offset, len(text)))]) + 1
}

// nextTicksSearchTimeout is the maximum time to spend computing the planned times for one response.
const nextTicksSearchTimeout = 500 * time.Millisecond

// nextTicks returns up to n planned times after the given time. It fails if the search takes longer
// than timeout.
func nextTicks(rule *cron.Rule, key model.Key, s *model.ScheduleSpec, after time.Time, n int, timeout time.Duration) ([]api.PlannedTime, error) {
	list := []api.PlannedTime{}
	for start := time.Now(); len(list) < n; {
		if len(list) > 0 && time.Since(start) >= timeout {
			return nil, rest.WithStatus(http.StatusUnprocessableEntity, job.Errorf(job.Invalid, "range_too_expensive", "finding %d planned times takes longer than %s", n, timeout).
				WithHint("request at most %d, or simplify the schedule's expressions and exclusions", len(list)))
		}
		t, ok := rule.Next(after)
		if !ok {
			break
		}
		local := t.In(rule.Location())
		zone, _ := local.Zone()
		list = append(list, api.PlannedTime{
			PlannedAt: job.TimeOf(t),
			FiresAt:   job.TimeOf(t.Add(cron.Jitter(string(key), t, s.Jitter.Duration()))),
			Local:     local.Format(time.RFC3339),
			Zone:      zone,
		})
		after = t
	}
	return list, nil
}
