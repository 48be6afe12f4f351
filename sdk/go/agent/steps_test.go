package agent

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// TestWaitStepNamesAreUnique checks that consecutive sleeps get different step names, even when a
// very long preceding step name forces truncation. If two sleeps had the same name, the job would
// treat the second sleep as finished and skip it.
func TestWaitStepNamesAreUnique(t *testing.T) {
	for _, before := range []string{"charge", strings.Repeat("é", job.MaxNameBytes/2)} {
		var done []wire.CompletedStep
		for n := range 3 {
			s := &stepState{stepsFromEarlierAttempts: done}
			if _, _, err := s.enterStep(before); err != nil {
				t.Fatal(err)
			}
			for range n {
				if _, err := s.resultOrSuspend("sleep", "", time.Hour); err != nil {
					t.Fatalf("a finished wait suspended the job again: %v", err)
				}
			}
			if _, err := s.resultOrSuspend("sleep", "", time.Hour); err == nil {
				t.Fatalf("wait %d after step %.20s did not suspend the job", n+1, before)
			}
			name := s.pendingSuspension().wait.Step
			if problem := model.ValidateStepName(name); problem != "" {
				t.Errorf("%q %s", name, problem)
			}
			done = append(done, wire.CompletedStep{Name: name})
		}
	}
}

// TestStepReplaysNullResult tests a completed step that returned null. On a JSON connection, such a
// step arrives with an empty result.
func TestStepReplaysNullResult(t *testing.T) {
	at := new(attempt)
	at.steps.stepsFromEarlierAttempts = []wire.CompletedStep{{Name: "send"}}
	ctx := context.WithValue(t.Context(), attemptContextKey{}, at)
	out, err := Step(ctx, "send", func(context.Context) (*int, error) { return new(1), nil })
	if out != nil || err != nil {
		t.Errorf("got %v, %v; want the recorded null", out, err)
	}
}

func TestStepRejectsResultThatNodeWouldReject(t *testing.T) {
	for want, result := range map[string]string{
		"the limit is": `"` + strings.Repeat("x", job.MaxStepsSize) + `"`,
		"levels deep":  strings.Repeat("[", job.MaxJSONDepth+1) + strings.Repeat("]", job.MaxJSONDepth+1),
		"UTF-8":        "\"\xff\"",
	} {
		ctx := context.WithValue(t.Context(), attemptContextKey{}, new(attempt))
		_, err := Step(ctx, "fetch", func(context.Context) (job.JSON, error) { return job.JSON(result), nil })
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
