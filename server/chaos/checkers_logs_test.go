//go:build linux

package chaos

import (
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestCheckLog(t *testing.T) {
	line := func(seq, cut int64) api.LogLine {
		return api.LogLine{LogLine: job.LogLine{Seq: seq, DroppedLines: cut, Text: expectedLogLine(7, int(seq))}}
	}
	badLine := line(2, 0)
	badLine.Text = expectedLogLine(6, 2)
	tests := []struct {
		name    string
		outcome job.Outcome
		lines   []api.LogLine
		want    string
	}{
		{"all of them", job.OutcomeCompleted, []api.LogLine{line(1, 0), line(2, 0), line(3, 0)}, ""},
		{"the first ones of a lost attempt", job.OutcomeLost, []api.LogLine{line(1, 0), line(2, 0)}, ""},
		{"one in the middle is not there", job.OutcomeLost, []api.LogLine{line(1, 0), line(3, 0)}, "10"},
		{"one in the middle is said to be missing", job.OutcomeFailed, []api.LogLine{line(1, 0), line(3, 1)}, "10"},
		{"the last one is not there", job.OutcomeCompleted, []api.LogLine{line(1, 0), line(2, 0)}, "10"},
		{"one comes twice", job.OutcomeCompleted, []api.LogLine{line(1, 0), line(1, 0), line(2, 0)}, "10"},
		{"one is of another attempt", job.OutcomeCompleted, []api.LogLine{line(1, 0), badLine, line(3, 0)}, "10"},
		{"none at all", job.OutcomeCompleted, nil, "10"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			at := &job.Attempt{Number: 1, Fence: 7, Outcome: tt.outcome}
			got := violatedInvariants(func(l *violationLog) { checkAttemptLog(&job.Job{ID: 1}, at, tt.lines, 3, l) })
			if got != tt.want {
				t.Errorf("saw %q, want %q", got, tt.want)
			}
		})
	}
}
