package scheduler

import (
	"strings"
	"testing"
)

func TestPhaseTransitions(t *testing.T) {
	t.Parallel()
	tests := []struct {
		phase attemptPhase
		// want are the steps that lead to another phase.
		want string
		// away, acknowledged and over are what the phase says of the agent.
		away, acknowledged, over bool
	}{
		{phaseUnsent, "send→sent end→ending forget→ended", false, false, false},
		{phaseSent, "stray→strayed miss→unlisted return→unreached ack→held end→ending forget→ended", true, false, false},
		{phaseLostInTransit, "send→sent reach→sent return→unreached ack→held end→ending forget→ended", true, false, false},
		{phaseUnlisted, "stray→strayed return→unreached ack→held end→ending forget→ended", true, false, false},
		{phaseUndelivered, "ack→held end→ending forget→ended", false, false, false},
		{phaseQueuedAtAgent, "take→held start→running end→ending forget→ended", true, true, false},
		{phaseHeldByAgent, "queue→queued start→running end→ending forget→ended", true, true, false},
		{phaseRunning, "end→ending forget→ended", true, true, false},
		{phaseFinishing, "forget→ended", true, false, true},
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
					t.Errorf("%s is refused and leads to %s", s, att.phase)
				}
			}
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if p := tt.phase; p.mayHaveReachedAgent() != tt.away || p.acknowledged() != tt.acknowledged || p.finishingOrFinished() != tt.over {
				t.Errorf("away %t, acknowledged %t, over %t", p.mayHaveReachedAgent(), p.acknowledged(), p.finishingOrFinished())
			}
		})
	}
	if len(tests) != len(phaseTransitions)-1 {
		t.Errorf("%d phases are tested of %d", len(tests), len(phaseTransitions)-1)
	}
}
