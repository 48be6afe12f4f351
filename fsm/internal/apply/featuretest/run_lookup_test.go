package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

const largeRunBytes = 1_000_000

// startLargeRuns starts n runs, each of which is too large for the row cache.
func startLargeRuns(t *testing.T, n int) (h *machinetest.Harness, ids []job.ID) {
	t.Helper()
	h = machinetest.New(t, fsm.Config{MaxJobCacheBytes: 1 << 20})
	h.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("1")})
	spec := model.RunSpec{Workflow: "w", Version: 1, Input: job.JSON(`"` + strings.Repeat("x", largeRunBytes) + `"`)}
	for range n {
		ids = append(ids, h.MustApply(&command.StartRun{Spec: spec}).Job)
	}
	h.Flush()
	return h, ids
}

func TestEntrySeesItsOwnChangesToLoadedRun(t *testing.T) {
	t.Parallel()
	h, ids := startLargeRuns(t, 1)
	signal := &command.SendRunMessage{Run: ids[0], Message: model.RunMessage{Kind: model.RunSignal, Name: "s"}}
	h.Apply(signal, signal)
	if r, err := h.Machine.WorkflowRun(t.Context(), ids[0]); err != nil || len(r.Inbox) != 2 {
		t.Errorf("the run does not have both signals (error %v)", err)
	}
}

func TestFitEntryCountsStoredRunsOnce(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	const fit, rounds = jobs.MaxRelatedBytes / largeRunBytes, 3
	h, ids := startLargeRuns(t, fit+1)
	for name, build := range map[string]func(job.ID) command.Command{
		"transition":     func(id job.ID) command.Command { return &command.AdvanceRun{Run: id} },
		"client message": func(id job.ID) command.Command { return &command.SendRunMessage{Run: id} },
		"message from a run": func(id job.ID) command.Command {
			return &command.AdvanceRun{MessagesToRuns: []command.MessageToRun{{Run: id}}}
		},
	} {
		var items []command.Item
		for _, id := range append(slices.Repeat(ids[:fit], rounds), ids[fit]) {
			items = append(items, command.Item{Command: build(id)})
		}
		if got, _ := h.Machine.ItemsFittingInEntry(items, jobs.MaxRelatedBytes); got != fit*rounds {
			t.Errorf("%s: %d commands share an entry, want %d", name, got, fit*rounds)
		}
	}
}
