package agenttest

import (
	"encoding/json"
	"os"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The scheduler and the other SDKs read the same file.
func TestStepRetryCases(t *testing.T) {
	t.Parallel()
	var cases []struct {
		Name        string
		Retry       job.JSON
		MaxAttempts int `json:"max_attempts"`
		Error       *wire.Failure
		Delays      []int64 `json:"delays_ms"`
	}
	text, err := os.ReadFile("../../../../testdata/retry-cases.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatalf("read %d cases: %v", len(cases), err)
	}

	for _, tt := range cases {
		c, _ := newCluster(new(Job), &wire.Dispatch{Job: 1})
		s := c.root.step("s")
		var delays []int64
		for attempt := 1; attempt <= tt.MaxAttempts && !s.isClosed; attempt++ {
			c.handleStep(&wire.Step{Job: 1, Name: "s", Attempt: attempt, Error: tt.Error, MaxAttempts: tt.MaxAttempts, Retry: tt.Retry})
			if e, ok := c.nextEvent(c.root, []string{"s"}); ok {
				delays = append(delays, e.at.Milliseconds())
			}
		}
		if !slices.Equal(delays, tt.Delays) || !s.isClosed {
			t.Errorf("%s: got the delays %v, want %v and then a failure", tt.Name, delays, tt.Delays)
		}
	}
}
