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
func checkDialect(spec *model.ScheduleSpec, old *model.Schedule) error {
	var fields []job.FieldError
	for i, expression := range spec.Expressions {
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
func cronFieldErrors(cronErr *cron.Error, spec *model.ScheduleSpec) []job.FieldError {
	var fields []job.FieldError
	for _, problem := range cronErr.FieldErrors {
		var expressions []string
		pointer := "/" + problem.Field
		switch problem.Field {
		case cron.FieldExpressions:
			expressions = spec.Expressions
		case cron.FieldExclude:
			expressions = spec.Exclude
		case cron.FieldZone:
			pointer = "/timezone"
		case cron.FieldEnd:
			pointer = "/end"
		}

		field := job.FieldError{Pointer: pointer, Detail: problem.Message}
		if problem.Index >= 0 && problem.Index < len(expressions) {
			field.Pointer += "/" + strconv.Itoa(problem.Index)
			field.Position = runePosition(expressions[problem.Index], problem.Offset)
			field.Detail = fmt.Sprintf("at position %d: %s", field.Position, problem.Message)
			field.Message = problem.Message
		} else if problem.Field != cron.FieldZone {
			// The detail must read as a sentence after the field's name. A time zone message already does.
			field.Detail = "is invalid: " + problem.Message
		}

		fields = append(fields, field)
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

// nextTicks returns up to count planned times after the given time. It fails if the search takes longer
// than timeout.
func nextTicks(
	rule *cron.Rule, key model.Key, spec *model.ScheduleSpec, after time.Time, count int, timeout time.Duration,
) ([]api.PlannedTime, error) {
	times := []api.PlannedTime{}
	start := time.Now()
	for len(times) < count {
		if len(times) > 0 && time.Since(start) >= timeout {
			cause := job.Errorf(job.Invalid, "range_too_expensive", "finding %d planned times takes longer than %s", count, timeout).
				WithHint("request at most %d, or simplify the schedule's expressions and exclusions", len(times))
			return nil, rest.WithStatus(http.StatusUnprocessableEntity, cause)
		}
		tick, ok := rule.Next(after)
		if !ok {
			break
		}

		local := tick.In(rule.Location())
		zone, _ := local.Zone()
		times = append(times, api.PlannedTime{
			PlannedAt: job.TimeOf(tick),
			FiresAt:   job.TimeOf(tick.Add(cron.Jitter(string(key), tick, spec.Jitter.Duration()))),
			Local:     local.Format(time.RFC3339),
			Zone:      zone,
		})
		after = tick
	}
	return times, nil
}
