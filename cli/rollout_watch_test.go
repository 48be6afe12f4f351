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
