package scheduler

import (
	"strings"
	"testing"
)

func TestPhaseTransitions(t *testing.T) {
	t.Parallel()
	tests := []struct {
		phase attemptPhase
		// The want field lists the events that cause a transition, each with the next phase.
		want string
		// The fields below are the expected results of mayHaveReachedAgent, acknowledged and
		// finishingOrFinished, in that order.
		away, acknowledged, over bool
	}{
		{phaseUnsent, "send→sent propose_finish→finishing commit_finish→finished", false, false, false},
		{phaseSent, "lose→lost_in_transit omit→unlisted fail_delivery→undelivered ack→accepted propose_finish→finishing commit_finish→finished", true, false, false},
		{phaseLostInTransit, "send→sent reach_node→sent fail_delivery→undelivered ack→accepted propose_finish→finishing commit_finish→finished", true, false, false},
		{phaseUnlisted, "lose→lost_in_transit fail_delivery→undelivered ack→accepted propose_finish→finishing commit_finish→finished", true, false, false},
		{phaseUndelivered, "ack→accepted propose_finish→finishing commit_finish→finished", false, false, false},
		{phaseQueuedAtAgent, "dequeue→accepted start→running propose_finish→finishing commit_finish→finished", true, true, false},
		{phaseAccepted, "queue→queued start→running propose_finish→finishing commit_finish→finished", true, true, false},
		{phaseRunning, "propose_finish→finishing commit_finish→finished", true, true, false},
		{phaseFinishing, "commit_finish→finished", true, false, true},
		{phaseFinished, "", true, false, true},
	}
	for _, tt := range tests {
		t.Run(tt.phase.String(), func(t *testing.T) {
			var got []string
			for s := range numPhaseEvents {
				att := attempt{phase: tt.phase}
				if att.advancePhase(s) {
					got = append(got, s.String()+"→"+att.phase.String())
				} else if att.phase != tt.phase {
					t.Errorf("event %s was rejected but changed the phase to %s", s, att.phase)
				}
			}
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if p := tt.phase; p.mayHaveReachedAgent() != tt.away || p.acknowledged() != tt.acknowledged || p.finishingOrFinished() != tt.over {
				t.Errorf("unexpected predicates: mayHaveReachedAgent = %t, acknowledged = %t, finishingOrFinished = %t", p.mayHaveReachedAgent(), p.acknowledged(), p.finishingOrFinished())
			}
		})
	}
	if len(tests) != len(phaseTransitions)-1 {
		t.Errorf("the test covers %d of %d phases", len(tests), len(phaseTransitions)-1)
	}
}
