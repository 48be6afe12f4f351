//go:build linux

package chaos

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestCheckCalls(t *testing.T) {
	answer := func(agent, token string) api.CallReply {
		return api.CallReply{Agent: agent, Outcome: "completed", Result: fmt.Appendf(nil, `{"token":%q,"agent":%q}`, token, agent)}
	}
	activity := func(agent string, kinds ...string) (out []activityRecord) {
		for _, w := range kinds {
			out = append(out, activityRecord{Agent: agent, PID: int(agent[1]), Kind: w, CallToken: "t"})
		}
		return out
	}
	answered := &api.CallEnd{Reason: "all_replied", CalledAgentCount: 1}
	none := []api.CallReply{}
	tests := []struct {
		name  string
		call  callRecord
		notes []activityRecord
		want  string
	}{
		{"one reply", callRecord{answers: []api.CallReply{answer("a1", "t")}, end: answered}, activity("a1", "begin", "end"), ""},
		{"reply to another call", callRecord{answers: []api.CallReply{answer("a1", "x")}, end: answered}, activity("a1", "begin", "end"), "17"},
		{"reply from another agent", callRecord{targetAgentID: "a2", answers: []api.CallReply{answer("a1", "t")}, end: answered}, activity("a1", "begin", "end"), "17 17"},
		{"reply without an execution", callRecord{answers: []api.CallReply{answer("a1", "t")}, end: answered}, nil, "17"},
		{"started by two agents", callRecord{answers: []api.CallReply{answer("a1", "t")}, end: answered}, append(activity("a2", "begin", "end"), activity("a1", "begin", "end")...), "17"},
		{"broadcast to two agents", callRecord{broadcast: true, answers: []api.CallReply{answer("a1", "t"), answer("a2", "t")}, end: &api.CallEnd{Reason: "all_replied", CalledAgentCount: 2}}, append(activity("a2", "begin", "end"), activity("a1", "begin", "end")...), ""},
		{"broadcast started twice by one agent", callRecord{broadcast: true, answers: []api.CallReply{answer("a1", "t")}, end: answered}, activity("a1", "begin", "begin", "end"), "17"},
		{"rejected but started", callRecord{errorCode: "agent_busy"}, activity("a1", "begin", "end"), "17"},
		{"started without a response", callRecord{errorCode: client.CodeNoResponse}, activity("a1", "begin", "end"), ""},
		{"handler outlives the call", callRecord{errorCode: client.CodeNoResponse}, activity("a1", "begin"), "17"},
		{"no end message", callRecord{answers: []api.CallReply{answer("a1", "t")}}, activity("a1", "begin", "end"), "17"},
		{"all_replied with an unresponsive agent", callRecord{answers: none, end: &api.CallEnd{Reason: "all_replied", CalledAgentCount: 1, UnresponsiveAgents: []string{"a1"}}}, nil, "17"},
		{"timeout", callRecord{elapsed: 2 * time.Second, end: &api.CallEnd{Reason: "timeout", CalledAgentCount: 1, UnresponsiveAgents: []string{"a1"}}}, nil, ""},
		{"timeout reported too early", callRecord{elapsed: time.Millisecond, end: &api.CallEnd{Reason: "timeout", CalledAgentCount: 1, UnresponsiveAgents: []string{"a1"}}}, nil, "17"},
		{"missing part", callRecord{wantPartCount: 2, receivedParts: []callPart{{"t", "a1", 2}}, answers: []api.CallReply{answer("a1", "t")}, end: answered}, activity("a1", "begin", "end"), "17 17"},
		{"all parts", callRecord{wantPartCount: 2, receivedParts: []callPart{{"t", "a1", 1}, {"t", "a1", 2}}, answers: []api.CallReply{answer("a1", "t")}, end: answered}, activity("a1", "begin", "end"), ""},
	}
	for _, tt := range tests {
		tt.call.token, tt.call.opts.Timeout = "t", time.Second
		if got := violatedInvariants(func(l *violationLog) { checkCalls([]*callRecord{&tt.call}, tt.notes, map[int]bool{'1': true}, l) }); got != tt.want {
			t.Errorf("%s: got violations %q, want %q", tt.name, got, tt.want)
		}
	}
}

func TestStreamChecker(t *testing.T) {
	part := func(attempt int, at int64, n int) api.JobPart {
		return api.JobPart{ID: fmt.Sprintf("%d.0.%d", attempt, at+int64(n)), Attempt: attempt, DataBytes: expectedOutput(7, attempt, at, n)}
	}
	missing := func(attempt int, at, n int64) api.JobPart {
		return api.JobPart{ID: fmt.Sprintf("%d.0.%d", attempt, at+n), Attempt: attempt, Missing: n}
	}
	discard := func(attempt int, n int64) api.JobPart {
		return api.JobPart{ID: fmt.Sprintf("%d.0.0", attempt+1), Attempt: attempt, Discard: n}
	}
	end := func(attempt int, at int64) api.JobPart {
		return api.JobPart{ID: fmt.Sprintf("%d.0.%d", attempt, at), Attempt: attempt, End: &api.JobEnd{State: job.Completed}}
	}
	for _, tt := range []struct {
		name  string
		parts []api.JobPart
		good  bool
	}{
		{"complete output", []api.JobPart{part(1, 0, 40), part(1, 40, 24), end(1, 64)}, true},
		{"second attempt", []api.JobPart{part(1, 0, 40), discard(1, 40), part(2, 0, 64), end(2, 64)}, true},
		{"second attempt without a discard", []api.JobPart{part(1, 0, 40), part(2, 0, 64)}, false},
		{"discard of the wrong size", []api.JobPart{part(1, 0, 40), discard(1, 32)}, false},
		{"reported gap", []api.JobPart{part(1, 0, 10), missing(1, 10, 30), part(1, 40, 24), end(1, 64)}, true},
		{"unreported gap", []api.JobPart{part(1, 0, 10), part(1, 40, 24)}, false},
		{"repeated bytes", []api.JobPart{part(1, 0, 40), part(1, 8, 32)}, false},
		{"output from an earlier attempt", []api.JobPart{part(2, 0, 40), part(1, 0, 40)}, false},
		{"truncated output", []api.JobPart{part(1, 0, 40), end(1, 40)}, false},
	} {
		c, problem := streamChecker{jobID: 7, linesPerAttempt: 2}, ""
		for i := range tt.parts {
			if problem == "" {
				problem = c.checkPart(&tt.parts[i])
			}
		}
		if (problem == "") != tt.good {
			t.Errorf("%s: got problem %q, want valid = %t", tt.name, problem, tt.good)
		}
	}
}

func TestCheckTwin(t *testing.T) {
	twin := func(desired, reported string) *api.Twin {
		return &api.Twin{Twin: job.Twin{Desired: job.TwinState{State: job.JSON(desired)}, Reported: job.TwinState{State: job.JSON(reported)}}}
	}
	w := &twinWorkload{perWriterCounters: map[[2]string]*counterBounds{{"a1", "w"}: {ackedValue: 3, unknownWriteCount: 1}}, sharedCounters: map[[2]string]*counterBounds{{"a1", "sum"}: {ackedValue: 5}}}
	taken := []activityRecord{{Agent: "a1", Kind: "told", PID: 9, ReportedCounter: 2}, {Agent: "a1", Kind: "twin", Desired: job.JSON(`{"w":3,"sum":5}`)}}
	for _, tt := range []struct {
		name string
		twin *api.Twin
		want string
	}{
		{"matches the acknowledged writes", twin(`{"w":3,"sum":5}`, `{"told-9":2}`), ""},
		{"unacknowledged write that the agent did not apply", twin(`{"w":4,"sum":5}`, `{"told-9":2}`), "19"},
		{"lost update", twin(`{"w":3,"sum":4}`, `{"told-9":2}`), "19 19"},
		{"lost report", twin(`{"w":3,"sum":5}`, `{"told-9":1}`), "19"},
	} {
		if got := violatedInvariants(func(log *violationLog) { w.check("n1", "a1", tt.twin, taken, log) }); got != tt.want {
			t.Errorf("%s: got violations %q, want %q", tt.name, got, tt.want)
		}
	}
}
