package scheduler

import (
	"context"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// finishedStepStore is a reportStore with one running job, all of whose steps have finished.
type finishedStepStore struct{ fence job.Fence }

func (s finishedStepStore) Job(context.Context, job.ID) (*model.Job, error) {
	return &model.Job{State: job.Running, Fence: s.fence}, nil
}

func (finishedStepStore) JobStep(_ context.Context, _ *model.Job, name string) (*job.Step, error) {
	return &job.Step{Name: name, Number: 1}, nil
}

func (finishedStepStore) Now() job.Time { return 1 }

func TestReportBufferDropsReportsUntilSpaceIsCommitted(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	tb, a := newAttemptTable(timerq.New(), m), addDefaultAgent(m, "a", 1)
	att := tb.add(a, testJob(1, model.Spec{}))
	buf := &reportProposer{maxBytes: 1500, attempts: tb, store: finishedStepStore{att.fence}}
	step := &wire.Step{Job: att.jobID, Fence: att.fence, Name: "s", Result: make(job.JSON, 1000)}

	var fx deferredEffects
	buf.handleStep(a, step, nil, &fx)
	buf.handleStep(a, step, nil, &fx)
	if len(fx.proposals) != 1 || len(fx.envelopes) != 0 {
		t.Fatalf("%d proposals and %d responses, want 1 and 0", len(fx.proposals), len(fx.envelopes))
	}
	fx.proposals[0].onResult(command.Result{}, nil, &fx)
	if buf.usedBytes != 0 || len(fx.envelopes) != 1 || fx.envelopes[0].Messages[0].StepAck == nil {
		t.Errorf("after the commit: got %d bytes used and responses %+v, want 0 bytes and one acknowledgment", buf.usedBytes, fx.envelopes)
	}
}

func TestReportBufferRequestsMissingLogLines(t *testing.T) {
	t.Parallel()
	buf, att := &reportProposer{maxBytes: 1000}, testAttempt()
	att.agent.session = sessionOpened
	var fx deferredEffects
	buf.proposeNewLogLines(att, &wire.Log{Lines: []wire.LogLine{{Seq: 1}, {Seq: 3}}}, 0, &fx)
	if att.acceptedLogSeq != 1 || len(fx.proposals) != 1 || len(fx.envelopes) != 1 || !fx.envelopes[0].Messages[0].LogAck.Resend {
		t.Errorf("accepted lines through %d with responses %+v, want line 1 and a resend request", att.acceptedLogSeq, fx.envelopes)
	}
}

func TestStepOfAttemptThatOutlivesRestoreIsNotStored(t *testing.T) {
	t.Parallel()
	m := newTestMatcher()
	tb, a := newAttemptTable(timerq.New(), m), addDefaultAgent(m, "a", 1)
	att := tb.add(a, testJob(1, model.Spec{}))
	buf := &reportProposer{maxBytes: 1500, attempts: tb, restoreIndex: uint64(att.fence) + 1}
	var fx deferredEffects
	buf.handleStep(a, &wire.Step{Job: att.jobID, Fence: att.fence, Name: "charge", Seq: 7, Result: job.JSON(`1`)}, nil, &fx)
	if len(fx.proposals) != 0 || len(fx.envelopes) != 1 || fx.envelopes[0].Messages[0].StepAck.Seq != 7 {
		t.Errorf("got %d proposals and the responses %+v, want only an acknowledgment", len(fx.proposals), fx.envelopes)
	}
}
