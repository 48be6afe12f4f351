package compat

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// A node of version 0.1.0 skips the fields of a command that it does not know, so no other node may
// store them while the cluster has version 1.
func TestHeldAttemptStoresLocksOnlyInVersion2(t *testing.T) {
	t.Parallel()
	const now = job.Time(1_800_000_000_000)
	for version, wantLocks := range map[int]int{1: 0, 2: 1} {
		m := openMachine(t, t.TempDir())
		t.Cleanup(func() { m.Close() })
		var index uint64
		apply := func(c command.Command) {
			index++
			newVerification(t, index, 1, command.Entry{LeaderTime: now, Items: []command.Item{{Command: c}}}).apply(t, m)
			stateHash(t, m, index)
		}
		stored := func() *model.Job {
			j, err := m.Job(t.Context(), 1)
			check(t, err)
			return j
		}

		apply(&command.Migrate{ToVersion: version})
		apply(&command.Submit{
			Spec:   model.Spec{Type: "a", Queue: "q", MaxAttempts: 2, Concurrency: []job.Concurrency{{Key: "k", Limit: 1}}},
			Assign: &command.Assignment{Agent: "a", Session: "s", Node: "n"},
		})
		apply(&command.FinishAttempt{
			Job:       1,
			Fence:     stored().Fence,
			Outcome:   job.OutcomeLost,
			NextState: job.Pending,
			HeldUntil: now.Add(job.Minute),
			Locks:     []string{"k"},
		})
		if held := stored().HeldOutcome; held == nil || len(held.Locks) != wantLocks {
			t.Errorf("version %d: the held outcome is %+v, want %d locks", version, held, wantLocks)
		}
	}
}
