package scheduler

import (
	"strings"
	"testing"
)

func TestPhases(t *testing.T) {
	t.Parallel()
	tests := []struct {
		phase phase
		// want are the steps that lead to another phase.
		want string
		// away, acknowledged and over are what the phase says of the agent.
		away, acknowledged, over bool
	}{
		{unsent, "send→sent end→ending forget→ended", false, false, false},
		{sent, "stray→strayed miss→unlisted return→unreached ack→held end→ending forget→ended", true, false, false},
		{strayed, "send→sent reach→sent return→unreached ack→held end→ending forget→ended", true, false, false},
		{unlisted, "stray→strayed return→unreached ack→held end→ending forget→ended", true, false, false},
		{unreached, "ack→held end→ending forget→ended", false, false, false},
		{queued, "take→held start→running end→ending forget→ended", true, true, false},
		{held, "queue→queued start→running end→ending forget→ended", true, true, false},
		{running, "end→ending forget→ended", true, true, false},
		{ending, "forget→ended", true, false, true},
		{ended, "", true, false, true},
	}
	for _, tt := range tests {
		t.Run(tt.phase.String(), func(t *testing.T) {
			var got []string
			for s := range steps {
				att := attempt{phase: tt.phase}
				if att.step(s) {
					got = append(got, s.String()+"→"+att.phase.String())
				} else if att.phase != tt.phase {
					t.Errorf("%s is refused and leads to %s", s, att.phase)
				}
			}
			if got := strings.Join(got, " "); got != tt.want {
				t.Errorf("got  %s\nwant %s", got, tt.want)
			}
			if p := tt.phase; p.away() != tt.away || p.acknowledged() != tt.acknowledged || p.over() != tt.over {
				t.Errorf("away %t, acknowledged %t, over %t", p.away(), p.acknowledged(), p.over())
			}
		})
	}
	if len(tests) != len(phaseTable)-1 {
		t.Errorf("%d phases are tested of %d", len(tests), len(phaseTable)-1)
	}
}
