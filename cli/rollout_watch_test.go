package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestRolloutProgressNamesSlowTargets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		progress := newRolloutProgress(newApp(Env{Err: &out, Getenv: func(string) string { return "" }}))
		targets := []api.RolloutTarget{{Agent: "a1", State: api.TargetRunning, Batch: 1, Run: 8}, {Agent: "a2", State: api.TargetPending, Batch: 2}}
		status := &rolloutStatus{Run: new(api.Run), Steps: []*api.RolloutTargets{{Targets: targets}}}
		status.Run.ID, status.Run.State = 7, job.RunRunning
		const slow = "rollout 7 is still working on a1; to see what a1 is doing, use `orrery run explain 8`"
		for _, want := range []int{0, 1, 1} {
			if progress.print(status); strings.Count(out.String(), slow) != want {
				t.Fatalf("got %q, want %q %d times", out.String(), slow, want)
			}
			time.Sleep(quietPeriod)
		}
		targets[0].State, targets[1].State, targets[1].Batch = api.TargetFailed, api.TargetSkipped, 0
		if progress.print(status); !strings.HasSuffix(out.String(), "batch 1 of 2: 1 failed\n") {
			t.Errorf("got %q, want the planned number of batches", out.String())
		}
	})
}

func TestRolloutTargetsText(t *testing.T) {
	loop := func(id string, state job.RunStepState, completed, total int64) job.RunStep {
		return job.RunStep{ID: id, State: state, Loop: &job.LoopProgress{Completed: completed, Total: total}}
	}
	web := loop("web", job.StepFailed, 4, 5)
	tests := []struct {
		name  string
		steps []job.RunStep
		want  string
	}{
		{"no rollback", []job.RunStep{web}, "4/5 succeeded"},
		{"nothing to restore", []job.RunStep{web, loop("~web", job.StepCompleted, 0, 0)}, "4/5 succeeded"},
		{"rollback of another step", []job.RunStep{web, {ID: "~drain", State: job.StepCompleted}}, "4/5 succeeded"},
		{"running", []job.RunStep{web, loop("~web", job.StepRunning, 1, 5)}, "rolling back (1 of 5 restored)"},
		{"completed", []job.RunStep{web, loop("~web", job.StepCompleted, 5, 5)}, "rolled back (5 restored)"},
		{"failed", []job.RunStep{web, loop("~web", job.StepFailed, 3, 5)}, "rollback incomplete (3 of 5 restored)"},
		{"terminated", []job.RunStep{web, loop("~web", job.StepCancelled, 0, 5)}, "rollback incomplete (0 of 5 restored)"},
		{"several loops", []job.RunStep{loop("db", job.StepCompleted, 1, 1), web, loop("~web", job.StepCompleted, 5, 5)}, "db: 1/1 succeeded; web: rolled back (5 restored)"},
	}
	for _, tt := range tests {
		r := new(api.Run)
		r.Steps = tt.steps
		if got := rolloutTargetsText(r); got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, got, tt.want)
		}
	}
}
