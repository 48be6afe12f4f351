package agentconn

import (
	"fmt"
	"math"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// lastMoment is the end of the year 9999, in milliseconds.
const lastMoment = 253402300799999

func isMoment(ms int64) bool { return ms >= 0 && ms <= lastMoment }

// checkTicks bounds a report of ticks, and returns how to end the session when it is none.
func checkTicks(m *wire.Ticks) *ending {
	wrong := ""
	if len(m.Ticks) > wire.MaxTicks || job.ValidateName(m.Schedule) != "" || !isMoment(m.Next) {
		wrong = fmt.Sprintf("must name a schedule, and have a time in next_ms and at most %d ticks", wire.MaxTicks)
	}
	for i := 0; i < len(m.Ticks) && wrong == ""; i++ {
		wrong = checkTick(&m.Ticks[i])
	}
	if wrong != "" {
		return fault("invalid_message", "ticks "+wrong, websocket.StatusPolicyViolation, true)
	}
	return nil
}

// checkTick says what is wrong with a tick, "" for nothing.
func checkTick(t *wire.Tick) string {
	t.Reason, t.Count = bound(t.Reason, maxReason), min(max(t.Count, 1), math.MaxInt32)
	var action job.TickAction
	switch err := action.UnmarshalText([]byte(t.Action)); {
	case err != nil, action == 0, action == job.TickQueued, action == job.TickManual, action == job.TickBackfilled:
		return "has an action that is not an agent's"
	case !isMoment(t.After), !isMoment(t.Planned), !isMoment(t.Through), t.After >= t.Planned, t.Through != 0 && t.Through < t.Planned:
		return "has times that are not in order"
	case action.Fires() != (t.Job != nil):
		return "must have a job for each tick that has fired, and for no other"
	case t.Job == nil:
		return ""
	}
	return checkTickJob(t.Job)
}

func checkTickJob(j *wire.TickJob) string {
	spec := job.Spec{Type: j.Type, Payload: j.Payload, PayloadBytes: j.PayloadBytes, MaxAttempts: j.MaxAttempts}
	spec.Normalize()
	j.MaxAttempts = spec.MaxAttempts
	if len(j.Payload)+len(j.PayloadBytes) > job.MaxLocalSize || len(j.Payload) > 0 && !j.Payload.Valid() || len(spec.Validate()) > 0 {
		return "has a job that no local schedule makes"
	}
	if len(j.Attempts) == 0 || len(j.Attempts) > wire.MaxTickAttempts {
		return fmt.Sprintf("must have 1 to %d attempts of a job", wire.MaxTickAttempts)
	}
	if len(j.Lines) > wire.MaxTickLines {
		return fmt.Sprintf("has more than %d lines of a job", wire.MaxTickLines)
	}
	boundLines(j.Lines)
	var r wire.Result
	number := 0
	for i := range j.Attempts {
		at := &j.Attempts[i]
		if at.Number <= number || at.Number > math.MaxInt32 || !isMoment(at.Started) || !isMoment(at.Finished) {
			return "has attempts whose numbers or times are none"
		}
		number = at.Number
		r = wire.Result{Outcome: at.Outcome, Error: at.Error}
		switch {
		case at.Outcome == job.OutcomeLost.String():
			r.Outcome = job.OutcomeFailed.String() // its error has the same bounds
		case at.Outcome == job.OutcomeCompleted.String() && i == len(j.Attempts)-1:
			r.Result, r.ResultBytes = j.Result, j.ResultBytes
		}
		if boundResult(&r) != "" {
			at.Outcome = r.Outcome
		}
		at.Error = r.Error
	}
	j.Result, j.ResultBytes = r.Result, r.ResultBytes
	return ""
}
