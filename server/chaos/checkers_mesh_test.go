//go:build linux

package chaos

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestCheckCalls(t *testing.T) {
	answer := func(agent, token string) client.CallAnswer {
		return client.CallAnswer{Agent: agent, Outcome: "completed", Result: fmt.Appendf(nil, `{"token":%q,"agent":%q}`, token, agent)}
	}
	did := func(agent string, what ...string) (out []note) {
		for _, w := range what {
			out = append(out, note{Agent: agent, Run: int(agent[1]), What: w, Token: "t"})
		}
		return out
	}
	answered := &client.CallEnd{Reason: "answered", Asked: 1}
	none := []client.CallAnswer{}
	tests := []struct {
		name  string
		call  called
		notes []note
		want  string
	}{
		{"one answer", called{answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, did("a1", "begin", "end"), ""},
		{"that of another call", called{answers: []client.CallAnswer{answer("a1", "x")}, end: answered}, did("a1", "begin", "end"), "17"},
		{"of another agent", called{agent: "a2", answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, did("a1", "begin", "end"), "17 17"},
		{"one that nobody gave", called{answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, nil, "17"},
		{"begun by two", called{answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, append(did("a2", "begin", "end"), did("a1", "begin", "end")...), "17"},
		{"all were asked", called{all: true, answers: []client.CallAnswer{answer("a1", "t"), answer("a2", "t")}, end: &client.CallEnd{Reason: "answered", Asked: 2}}, append(did("a2", "begin", "end"), did("a1", "begin", "end")...), ""},
		{"one of all has begun it twice", called{all: true, answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, did("a1", "begin", "begin", "end"), "17"},
		{"refused, and begun", called{refused: "agent_busy"}, did("a1", "begin", "end"), "17"},
		{"no answer, and begun", called{refused: client.CodeNoResponse}, did("a1", "begin", "end"), ""},
		{"nobody waits", called{refused: client.CodeNoResponse}, did("a1", "begin"), "17"},
		{"no end", called{answers: []client.CallAnswer{answer("a1", "t")}}, did("a1", "begin", "end"), "17"},
		{"answered, and somebody silent", called{answers: none, end: &client.CallEnd{Reason: "answered", Asked: 1, Silent: []string{"a1"}}}, nil, "17"},
		{"out of time", called{took: 2 * time.Second, end: &client.CallEnd{Reason: "timeout", Asked: 1, Silent: []string{"a1"}}}, nil, ""},
		{"out of time too early", called{took: time.Millisecond, end: &client.CallEnd{Reason: "timeout", Asked: 1, Silent: []string{"a1"}}}, nil, "17"},
		{"a part is missing", called{parts: 2, data: []said{{"t", "a1", 2}}, answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, did("a1", "begin", "end"), "17 17"},
		{"all parts", called{parts: 2, data: []said{{"t", "a1", 1}, {"t", "a1", 2}}, answers: []client.CallAnswer{answer("a1", "t")}, end: answered}, did("a1", "begin", "end"), ""},
	}
	for _, tt := range tests {
		tt.call.token, tt.call.opts.Timeout = "t", time.Second
		if got := seen(func(f *findings) { checkCalls([]*called{&tt.call}, tt.notes, map[int]bool{'1': true}, f) }); got != tt.want {
			t.Errorf("%s: saw %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestFollowed(t *testing.T) {
	part := func(attempt int, at int64, n int) client.JobPart {
		return client.JobPart{ID: fmt.Sprintf("%d.0.%d", attempt, at+int64(n)), Attempt: attempt, DataBytes: outputOf(7, attempt, at, n)}
	}
	missing := func(attempt int, at, n int64) client.JobPart {
		return client.JobPart{ID: fmt.Sprintf("%d.0.%d", attempt, at+n), Attempt: attempt, Missing: n}
	}
	end := func(attempt int, at int64) client.JobPart {
		return client.JobPart{ID: fmt.Sprintf("%d.0.%d", attempt, at), Attempt: attempt, End: &client.JobEnd{State: job.Completed}}
	}
	for _, tt := range []struct {
		name  string
		parts []client.JobPart
		good  bool
	}{
		{"all of it", []client.JobPart{part(1, 0, 40), part(1, 40, 24), end(1, 64)}, true},
		{"a second attempt", []client.JobPart{part(1, 0, 40), part(2, 0, 64), end(2, 64)}, true},
		{"a gap that is told", []client.JobPart{part(1, 0, 10), missing(1, 10, 30), part(1, 40, 24), end(1, 64)}, true},
		{"a gap that is not", []client.JobPart{part(1, 0, 10), part(1, 40, 24)}, false},
		{"a repetition", []client.JobPart{part(1, 0, 40), part(1, 8, 32)}, false},
		{"the attempt before", []client.JobPart{part(2, 0, 40), part(1, 0, 40)}, false},
		{"the end is not there", []client.JobPart{part(1, 0, 40), end(1, 40)}, false},
	} {
		x, wrong := followed{id: 7, lines: 2}, ""
		for i := range tt.parts {
			if wrong == "" {
				wrong = x.take(&tt.parts[i])
			}
		}
		if (wrong == "") != tt.good {
			t.Errorf("%s: %q", tt.name, wrong)
		}
	}
}

func TestCheckTwin(t *testing.T) {
	twin := func(desired, reported string) *client.Twin {
		return &client.Twin{Twin: job.Twin{Desired: job.TwinState{State: job.JSON(desired)}, Reported: job.TwinState{State: job.JSON(reported)}}}
	}
	l := &twinLoad{fields: map[[2]string]*reached{{"a1", "w"}: {done: 3, open: 1}}, sums: map[[2]string]*reached{{"a1", "sum"}: {done: 5}}}
	taken := []note{{Agent: "a1", What: "told", Run: 9, Number: 2}, {Agent: "a1", What: "twin", Desired: job.JSON(`{"w":3,"sum":5}`)}}
	for _, tt := range []struct {
		name string
		twin *client.Twin
		want string
	}{
		{"as acknowledged", twin(`{"w":3,"sum":5}`, `{"told-9":2}`), ""},
		{"one more than that, which the agent has not", twin(`{"w":4,"sum":5}`, `{"told-9":2}`), "19"},
		{"a lost change", twin(`{"w":3,"sum":4}`, `{"told-9":2}`), "19 19"},
		{"a lost report", twin(`{"w":3,"sum":5}`, `{"told-9":1}`), "19"},
	} {
		if got := seen(func(f *findings) { l.check("n1", "a1", tt.twin, taken, f) }); got != tt.want {
			t.Errorf("%s: saw %q, want %q", tt.name, got, tt.want)
		}
	}
}
