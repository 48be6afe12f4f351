package model

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestStateTable(t *testing.T) {
	t.Parallel()
	t.Run("every state has an exit, and terminal states allow only retry, repin and delete", func(t *testing.T) {
		t.Parallel()
		for _, s := range job.States {
			if len(stateTransitions[s]) == 0 {
				t.Errorf("state %s has no transitions", s)
			}
			for _, a := range JobActions {
				if !s.Terminal() || !ActionAllowed(s, a) {
					continue
				}
				if !slices.Contains([]JobAction{ActRetry, ActRepin, ActDelete}, a) {
					t.Errorf("a job in terminal state %s can still be %s", s, a)
				}
			}
		}
	})
	t.Run("only pending jobs are dispatched", func(t *testing.T) {
		t.Parallel()
		for _, s := range job.States {
			if ActionAllowed(s, ActDispatch) != (s == job.Pending) {
				t.Errorf("%s: dispatch allowed = %v, want the opposite", s, ActionAllowed(s, ActDispatch))
			}
		}
	})
}

func TestStates(t *testing.T) {
	tests := []struct {
		state job.State
		// want lists the allowed actions, each with the states that may follow.
		want string
	}{
		{job.Scheduled, "made ready→pending cancelled→cancelled expired→expired retried→pending promoted→pending " +
			"replaced→scheduled|pending abandoned→failed paused→scheduled resumed→scheduled|pending changed→scheduled|pending repinned→scheduled"},
		{job.Pending, "dispatched→dispatched cancelled→cancelled expired→expired replaced→scheduled|pending paused→scheduled changed→scheduled|pending repinned→pending"},
		{job.Dispatched, "started→running reported on→dispatched completed→completed failed→scheduled|pending|failed " +
			"timed out→scheduled|pending|timed_out lost→scheduled|pending|failed|cancelled revoked→pending|cancelled " +
			"cancelled→dispatched confirmed as cancelled→cancelled snoozed→scheduled"},
		{job.Running, "reported on→running completed→completed failed→scheduled|pending|failed " +
			"timed out→scheduled|pending|timed_out lost→scheduled|pending|failed|cancelled revoked→pending|cancelled " +
			"cancelled→running confirmed as cancelled→cancelled snoozed→scheduled"},
		{job.Completed, "deleted→gone"},
		{job.Failed, "retried→scheduled|pending deleted→gone repinned→failed"},
		{job.TimedOut, "retried→scheduled|pending deleted→gone repinned→timed_out"},
		{job.Cancelled, "retried→scheduled|pending deleted→gone repinned→cancelled"},
		{job.Expired, "retried→scheduled|pending deleted→gone"},
	}
	for _, tt := range tests {
		t.Run(tt.state.String(), func(t *testing.T) {
			var got []string
			for _, a := range JobActions {
				var next []string
				for _, s := range job.States {
					if TransitionAllowed(tt.state, a, s) {
						next = append(next, s.String())
					}
				}
				if TransitionAllowed(tt.state, a, stateDeleted) {
					next = append(next, "gone")
				}
				if ActionAllowed(tt.state, a) != (len(next) > 0) {
					t.Errorf("ActionAllowed(%s) = %t, which contradicts the next states %q", a, ActionAllowed(tt.state, a), next)
				}
				if len(next) > 0 {
					got = append(got, a.String()+"→"+strings.Join(next, "|"))
				}
			}
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
		})
	}
	if len(tests) != len(job.States) {
		t.Errorf("the test covers %d states, want %d", len(tests), len(job.States))
	}
}
