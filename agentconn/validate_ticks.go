package agentconn

import (
	"fmt"
	"math"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxTimestampMillis is the end of the year 9999, in Unix milliseconds.
const maxTimestampMillis = 253402300799999

func areValidTimestamps(ms ...int64) bool {
	return slices.Min(ms) >= 0 && slices.Max(ms) <= maxTimestampMillis
}

// validateTicks sanitizes a tick report and describes its first problem. It returns "" if the report
// is valid.
func validateTicks(m *wire.TickReport) string {
	if len(m.Ticks) > wire.MaxTicksPerReport || job.ValidateName(m.ScheduleName) != "" || !areValidTimestamps(m.NextPlannedMillis) {
		return fmt.Sprintf("must have a valid schedule name, a valid timestamp in next_ms, and at most %d ticks", wire.MaxTicksPerReport)
	}
	for i := range m.Ticks {
		if problem := validateTick(&m.Ticks[i]); problem != "" {
			return problem
		}
	}
	return ""
}

// validateTick sanitizes a tick and describes its first problem. It returns "" if the tick is
// valid.
func validateTick(t *wire.Tick) string {
	t.Reason = sanitizeText(t.Reason, maxReasonBytes)
	t.Count = min(max(t.Count, 1), math.MaxInt32)
	var action job.TickAction
	switch err := action.UnmarshalText([]byte(t.Action)); {
	case err != nil, action == 0, action == job.TickQueued, action == job.TickManual, action == job.TickBackfilled:
		return "has an action that agents are not allowed to report"
	case !areValidTimestamps(t.PreviousPlannedMillis, t.PlannedMillis, t.LastPlannedMillis), t.PreviousPlannedMillis >= t.PlannedMillis, t.LastPlannedMillis != 0 && t.LastPlannedMillis < t.PlannedMillis:
		return "has timestamps that are invalid or out of order"
	case action.Fires() != (t.Job != nil):
		return "must have a job for each tick that fired, and no job for any other tick"
	case t.Job == nil:
		return ""
	}
	return validateTickJob(t.Job)
}

func validateTickJob(j *wire.TickJob) string {
	spec := model.Spec{Type: j.Type, Payload: j.Payload, PayloadBytes: j.PayloadBytes, MaxAttempts: j.MaxAttempts}
	model.NormalizeSpec(&spec)
	j.MaxAttempts = spec.MaxAttempts
	isMalformed := len(j.Payload) > 0 && !j.Payload.Valid()
	if isMalformed || len(j.Payload)+len(j.PayloadBytes) > job.MaxLocalScheduleBytes || len(model.ValidateSpec(&spec)) > 0 {
		return "has a job that is invalid or too large for a local schedule"
	}
	if len(j.Attempts) == 0 || len(j.Attempts) > wire.MaxTickAttempts {
		return fmt.Sprintf("must have between 1 and %d attempts per job", wire.MaxTickAttempts)
	}
	if len(j.LogLines) > wire.MaxTickLogLines {
		return fmt.Sprintf("has a job with more than %d log lines", wire.MaxTickLogLines)
	}
	sanitizeLogLines(j.LogLines)
	var r wire.Result
	number := 0
	for i := range j.Attempts {
		at := &j.Attempts[i]
		if at.Number <= number || at.Number > math.MaxInt32 || !areValidTimestamps(at.StartedUnixMillis, at.FinishedUnixMillis) {
			return "has an attempt with an invalid number or timestamp"
		}
		number = at.Number
		r = wire.Result{Outcome: at.Outcome, Error: at.Error, HandlerResult: job.HandlerResult{Warning: j.Warning}}
		switch {
		case at.Outcome == job.OutcomeLost.String():
			r.Outcome = job.OutcomeFailed.String() // sanitizeResult does not accept the outcome "lost", so pass it as "failed"
		case at.Outcome == job.OutcomeCompleted.String() && i == len(j.Attempts)-1:
			r.HandlerResult = j.HandlerResult
		}
		if sanitizeResult(&r) != "" {
			at.Outcome = r.Outcome
		}
		at.Error = r.Error
	}
	j.HandlerResult = r.HandlerResult
	return ""
}
