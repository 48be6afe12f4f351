package agentconn

import (
	"math"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// TestValidateTicks has an agent report what the state machine must never store.
func TestValidateTicks(t *testing.T) {
	t.Parallel()
	const refused = ""
	for _, tt := range []struct {
		name   string
		change func(*wire.Tick)
		want   string // the outcome that goes to the leader
	}{
		{"a good one", func(*wire.Tick) {}, "completed"},
		{"a lost attempt", func(x *wire.Tick) { x.Job.Attempts[0].Outcome = "lost" }, "lost"},
		{"an attempt without an end", func(x *wire.Tick) { x.Job.Attempts[0].Outcome = "" }, "failed"},
		{"a result that is no JSON", func(x *wire.Tick) { x.Job.Result = job.JSON("{") }, "failed"},
		{"a payload that is no JSON", func(x *wire.Tick) { x.Job.Payload = job.JSON("{") }, refused},
		{"a type that is no name", func(x *wire.Tick) { x.Job.Type = "a b" }, refused},
		{"no job", func(x *wire.Tick) { x.Job = nil }, refused},
		{"no attempt", func(x *wire.Tick) { x.Job.Attempts = nil }, refused},
		{"an attempt without a number", func(x *wire.Tick) { x.Job.Attempts[0].Number = 0 }, refused},
		{"a time in no year", func(x *wire.Tick) { x.PlannedMillis = math.MaxInt64 }, refused},
		{"an action of the leader", func(x *wire.Tick) { x.Action, x.Job = "queued", nil }, refused},
	} {
		t.Run(tt.name, func(t *testing.T) {
			j := &wire.TickJob{Type: "t", Attempts: []wire.TickAttempt{{Number: 1, Outcome: "completed"}}}
			m := &wire.Ticks{ScheduleName: "s", Ticks: []wire.Tick{{PlannedMillis: 1000, Action: "fired", Job: j}}}
			tt.change(&m.Ticks[0])
			got := refused
			if validateTicks(m) == nil {
				got = j.Attempts[0].Outcome
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}
