package scheduler

import (
	"encoding/json"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The test helpers of the SDKs read the same file. In each case, a step always fails with the same error, and is
// retried after each of the delays.
func TestStepRetryCases(t *testing.T) {
	t.Parallel()
	var cases []struct {
		Name        string
		Retry       map[string]any
		MaxAttempts int `json:"max_attempts"`
		Error       *wire.Failure
		Delays      []int64 `json:"delays_ms"`
	}
	text, err := os.ReadFile("../testdata/retry-cases.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatalf("read %d cases: %v", len(cases), err)
	}

	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", len(cases))
		for _, tt := range cases {
			id := h.submitJob(model.Spec{Type: "work"})
			fence := a.acceptOnlyDispatch().Fence
			tt.Retry["no_jitter"] = true
			policy, _ := json.Marshal(tt.Retry)

			var delays []int64
			for attempt := 1; attempt <= tt.MaxAttempts; attempt++ {
				step := &wire.Step{Job: id, Fence: fence, Name: "s", Attempt: attempt, Error: tt.Error, MaxAttempts: tt.MaxAttempts, Retry: policy}
				failedAt := job.TimeOf(time.Now())
				a.sendMessages(wire.Message{Step: step})
				h.advanceClock(10 * time.Millisecond)
				if wait, ok := h.getJob(id).Steps.PendingWait("s"); ok {
					delays = append(delays, int64(wait.Until.Sub(failedAt)))
				}
			}
			if !slices.Equal(delays, tt.Delays) || h.getJob(id).Steps.Finished("s") == nil {
				t.Errorf("%s: got the delays %v, want %v and then a failure", tt.Name, delays, tt.Delays)
			}
		}
	})
}
