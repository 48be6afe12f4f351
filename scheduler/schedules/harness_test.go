package schedules

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// harness runs the service on a single-node log in virtual time. The test plays the role of the
// agent.
type harness struct {
	*fsmtest.FakeRaftLog
	t        *testing.T
	service  *Service
	stopTerm func()
}

// runTest runs f in virtual time with the schedule service started.
func runTest(t *testing.T, f func(h *harness)) {
	t.Helper()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		t.Helper()
		h := &harness{FakeRaftLog: l, t: t, service: New(Config{Machine: l.Machine, Propose: l.Propose})}
		h.startTerm()
		defer func() { h.stopTerm() }()
		f(h)
	})
}

func (h *harness) startTerm() {
	h.stopTerm = h.StartLeaderService(h.service.Lead)
	synctest.Wait()
}

// restartTerm simulates a leader change by stopping and restarting the service.
func (h *harness) restartTerm() {
	h.stopTerm()
	h.startTerm()
}

// advanceClock advances virtual time by d and waits until the service is idle.
func (h *harness) advanceClock(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// applyCommands applies commands and waits until the service is idle.
func (h *harness) applyCommands(commands ...command.Command) {
	h.t.Helper()
	h.MustApply(commands...)
	synctest.Wait()
}

// wantJobState returns a job, and fails the test if the job is not in the wanted state.
func (h *harness) wantJobState(id job.ID, want job.State) *model.Job {
	h.t.Helper()
	j, err := h.Machine.Job(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	if j.State != want {
		h.t.Fatalf("job %d is %s, want %s", id, j.State, want)
	}
	return j
}

// firstPendingJob returns the ID of the first pending job, or 0 if there is none.
func (h *harness) firstPendingJob() job.ID {
	h.t.Helper()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	rows, err := h.Machine.Query().ReadyJobs(h.t.Context(), query.ReadyGroup{Queue: job.DefaultQueue, Type: "work"}, query.ReadyCursor{Priority: job.MaxPriority + 1}, 1)
	if err != nil {
		h.t.Fatal(err)
	}
	if len(rows) == 0 {
		return 0
	}
	return rows[0].ID
}

// dispatchPendingJob dispatches the first pending job and returns it.
func (h *harness) dispatchPendingJob() *model.Job {
	h.t.Helper()
	id := h.firstPendingJob()
	if id == 0 {
		h.t.Fatal("no job is pending")
	}
	h.applyCommands(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}})
	return h.wantJobState(id, job.Dispatched)
}

func (h *harness) finishAttempt(j *model.Job, outcome job.Outcome, next job.State) {
	h.t.Helper()
	h.applyCommands(&command.FinishAttempt{Job: j.ID, Fence: j.Fence, Outcome: outcome, NextState: next})
}

func (h *harness) completeJob(j *model.Job) {
	h.t.Helper()
	h.finishAttempt(j, job.OutcomeCompleted, job.Completed)
}

func normalizedWorkJobSpec(spec model.Spec) model.Spec {
	spec.Type, spec.Priority = "work", job.DefaultPriority
	model.NormalizeSpec(&spec)
	return spec
}
