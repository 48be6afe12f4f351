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
		{"complete log", job.OutcomeCompleted, []api.LogLine{line(1, 0), line(2, 0), line(3, 0)}, ""},
		{"truncated log of a lost attempt", job.OutcomeLost, []api.LogLine{line(1, 0), line(2, 0)}, ""},
		{"unreported gap", job.OutcomeLost, []api.LogLine{line(1, 0), line(3, 0)}, "10"},
		{"reported gap", job.OutcomeFailed, []api.LogLine{line(1, 0), line(3, 1)}, "10"},
		{"missing last line", job.OutcomeCompleted, []api.LogLine{line(1, 0), line(2, 0)}, "10"},
		{"duplicate line", job.OutcomeCompleted, []api.LogLine{line(1, 0), line(1, 0), line(2, 0)}, "10"},
		{"line from another attempt", job.OutcomeCompleted, []api.LogLine{line(1, 0), badLine, line(3, 0)}, "10"},
		{"empty log", job.OutcomeCompleted, nil, "10"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			at := &job.Attempt{Number: 1, Fence: 7, Outcome: tt.outcome}
			got := violatedInvariants(func(l *violationLog) { checkAttemptLog(&job.Job{ID: 1}, at, tt.lines, 3, l) })
			if got != tt.want {
				t.Errorf("got violations %q, want %q", got, tt.want)
			}
		})
	}
}

func TestReportedTailMustAccountForEveryMissingLine(t *testing.T) {
	for dropped, want := range map[int64]string{1: "10", 2: "", 3: "10"} {
		lines, logged := excludeReportedTail([]api.LogLine{
			{LogLine: job.LogLine{Seq: 1, Text: expectedLogLine(7, 1)}},
			{LogLine: job.LogLine{Seq: 4, Text: "[the last log lines were not received]", DroppedLines: dropped}},
		}, 3)
		at := &job.Attempt{Number: 1, Fence: 7, Outcome: job.OutcomeCompleted}
		if got := violatedInvariants(func(l *violationLog) { checkAttemptLog(&job.Job{ID: 1}, at, lines, logged, l) }); got != want {
			t.Errorf("%d of 2 missing lines reported: got violations %q, want %q", dropped, got, want)
		}
	}
}
