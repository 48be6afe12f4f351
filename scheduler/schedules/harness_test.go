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

// harness is a log of one node, a service that leads, and an agent that is played by the
// test. It lives in a bubble of virtual time.
type harness struct {
	*fsmtest.Log
	t       *testing.T
	service *Service
	stop    func()
}

// runTest runs a test in a bubble, with a service that leads.
func runTest(t *testing.T, f func(b *harness)) {
	t.Helper()
	fsmtest.RunInBubble(t, func(t *testing.T, l *fsmtest.Log) {
		t.Helper()
		b := &harness{Log: l, t: t, service: New(Config{Machine: l.Machine, Propose: l.Propose})}
		b.startTerm()
		defer func() { b.stop() }()
		f(b)
	})
}

// startTerm begins a term.
func (b *harness) startTerm() {
	b.stop = b.StartService(b.service.Lead)
	synctest.Wait()
}

// restartTerm ends the term and begins the next, on the same node.
func (b *harness) restartTerm() {
	b.stop()
	b.startTerm()
}

// advance lets time go by.
func (b *harness) advance(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// applyCommands has commands recorded, as one of the node's other parts would.
func (b *harness) applyCommands(commands ...command.Command) {
	b.t.Helper()
	b.MustApply(commands...)
	synctest.Wait()
}

// wantState fails the test unless the job is in this state.
func (b *harness) wantState(id job.ID, want job.State) *job.Job {
	b.t.Helper()
	j, err := b.Machine.Job(b.t.Context(), id)
	if err != nil {
		b.t.Fatal(err)
	}
	if j.State != want {
		b.t.Fatalf("job %d is %s, want %s", id, j.State, want)
	}
	return j
}

// firstPendingJob returns the first job that is pending, 0 when there is none.
func (b *harness) firstPendingJob() job.ID {
	b.t.Helper()
	if err := b.Machine.Flush(b.t.Context()); err != nil {
		b.t.Fatal(err)
	}
	rows, err := b.Machine.Query().ReadyJobs(b.t.Context(), query.ReadyGroup{Queue: job.DefaultQueue, Type: "work"}, query.ReadyPos{Priority: job.MaxPriority + 1}, 1)
	if err != nil {
		b.t.Fatal(err)
	}
	if len(rows) == 0 {
		return 0
	}
	return rows[0].ID
}

// dispatchPendingJob gives the job that waits to the agent.
func (b *harness) dispatchPendingJob() *job.Job {
	b.t.Helper()
	id := b.firstPendingJob()
	if id == 0 {
		b.t.Fatal("no job waits")
	}
	b.applyCommands(&command.Dispatch{Job: id, Assign: command.Assign{Agent: "x", Session: "1", Node: "n1"}})
	return b.wantState(id, job.Dispatched)
}

// finishAttempt records the end of an attempt.
func (b *harness) finishAttempt(j *job.Job, outcome job.Outcome, next job.State) {
	b.t.Helper()
	b.applyCommands(&command.Finish{Job: j.ID, Fence: j.Fence, Outcome: outcome, NextState: next})
}

func (b *harness) complete(j *job.Job) {
	b.t.Helper()
	b.finishAttempt(j, job.OutcomeCompleted, job.Completed)
}

func normalizedSpec(spec job.Spec) job.Spec {
	spec.Type, spec.Priority = "work", job.DefaultPriority
	model.NormalizeSpec(&spec)
	return spec
}
