//go:build linux

package chaos

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

func TestAttemptChecker(t *testing.T) {
	attempts := []job.Attempt{
		{Fence: 1, FinishedAt: 20, Outcome: job.OutcomeTimedOut},
		{Fence: 2, FinishedAt: 40, Outcome: job.OutcomeLost},
		{Fence: 3},
	}
	for name, c := range map[string]struct {
		records, violations string
		missed              bool
	}{
		"stopped in time":          {records: "1 7 10000\n1 7 20999\n2 8 30000\n"},
		"record written late":      {records: "2 8 30000\n1 7 10000\n"},
		"incomplete line":          {records: "1 7 10000\n2 8 30000\n2 8 3"},
		"reported while running":   {records: "1 7 21000\n2 8 30000\n", violations: " 24(1×)"},
		"child overlaps the retry": {records: "1 7 10000\n2 8 30000\n1 9 31000\n", violations: " 23(1×) 24(1×)"},
		"no records":               {missed: true},
		"no retry":                 {records: "1 7 10000\n", missed: true},
		"ended by another fault":   {records: "2 8 30000\n3 8 50000\n", missed: true},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "records")
			if err := os.WriteFile(file, []byte(c.records), 0o600); err != nil {
				t.Fatal(err)
			}
			spans, err := readAttemptSpans(file)
			if err != nil {
				t.Fatal(err)
			}
			var l violationLog
			checkAttemptSpans("job", spans, attempts, &l)
			if list, summary := l.all(); summary != c.violations {
				t.Errorf("got violations %q, want %q", list, c.violations)
			}
			if err := checkFaultOccurred(spans, attempts, []job.Outcome{job.OutcomeTimedOut}); (err != nil) != c.missed {
				t.Errorf("checkFaultOccurred returned %v; want an error: %t", err, c.missed)
			}
		})
	}
}
