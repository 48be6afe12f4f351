package scheduler

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// runWithRestore passes an attempt with two stored log lines and one checkpoint to test. The
// cluster was restored before the dispatch if startedLater is true, and after it otherwise.
func runWithRestore(t *testing.T, startedLater bool, test func(*harness, *fakeAgent, *wire.Dispatch)) {
	t.Helper()
	m := &fixedSettingsMachine{settings: new(model.SettingsRow)}
	runWithWrappedMachine(t, Config{}, func(real stateMachine) stateMachine {
		m.stateMachine = real
		return m
	}, func(h *harness) {
		a := h.connectAgent("x", 1)
		h.submitJob(model.Spec{})
		d := a.acceptOnlyDispatch()
		a.sendMessages(newLogLinesMessage(d, 1, 2), wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 1, Data: job.JSON("1")}})
		h.stopTerm()
		m.settings = &model.SettingsRow{RestoreIndex: uint64(d.Fence) + 1}
		if startedLater {
			m.settings.RestoreIndex = uint64(d.Fence) - 1
		}
		h.startTerm()
		a.announceSession()
		test(h, a, d)
	})
}

func TestLogsAfterRestore(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		startedLater, finished bool
		batches                [][2]int64 // first and last line of each message
		want                   string     // +3 is a gap of three lines
	}{
		"discarded lines become a gap":    {batches: [][2]int64{{6, 6}, {6, 7}, {8, 8}}, want: "1 2 +3 6 7 8"},
		"lines lost in transit are kept":  {batches: [][2]int64{{4, 4}, {5, 5}, {3, 5}}, want: "1 2 3 4 5"},
		"lines are discarded and lost":    {batches: [][2]int64{{7, 7}, {8, 8}, {6, 8}}, want: "1 2 +3 6 7 8"},
		"a second gap must be resent":     {batches: [][2]int64{{6, 6}, {6, 6}, {8, 8}, {8, 8}}, want: "1 2 +3 6"},
		"a later attempt must resend":     {startedLater: true, batches: [][2]int64{{6, 6}, {6, 6}}, want: "1 2"},
		"late lines follow the discarded": {finished: true, batches: [][2]int64{{6, 7}, {8, 8}}, want: "1 2 +3 6 7 8"},
	} {
		t.Run(name, func(t *testing.T) {
			runWithRestore(t, tc.startedLater, func(h *harness, a *fakeAgent, d *wire.Dispatch) {
				if tc.finished {
					a.completeAttempt(d)
				}
				for _, b := range tc.batches {
					a.sendMessages(newLogLinesMessage(d, b[0], b[1]))
				}
				rows, err := h.machine.Query().JobLog(t.Context(), d.Job, query.LogQuery{})
				var parts []string
				for _, r := range rows {
					parts = append(parts, strings.TrimPrefix(fmt.Sprintf("+%d %d", r.DroppedLines, r.Seq), "+0 "))
				}
				if got := strings.Join(parts, " "); err != nil || got != tc.want {
					t.Errorf("JobLog() = %q, %v; want %q", got, err, tc.want)
				}
			})
		})
	}
}

func TestCheckpointAfterRestore(t *testing.T) {
	t.Parallel()
	runWithRestore(t, false, func(h *harness, a *fakeAgent, d *wire.Dispatch) {
		a.sendMessages(wire.Message{Checkpoint: &wire.Checkpoint{Job: d.Job, Fence: d.Fence, Seq: 9, Data: job.JSON("9")}})
		if j, err := h.machine.Job(t.Context(), d.Job); err != nil || string(j.CheckpointData()) != "9" {
			t.Errorf("Job() = %+v, %v; want checkpoint 9", j, err)
		}
	})
}
