package machinetest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// SubmitCommand returns a normalized submission, as the API would build it. If the change function
// is not nil, it is called to modify the spec first.
func SubmitCommand(change func(*model.Spec)) *command.Submit {
	s := model.Spec{Type: "email.send", Payload: job.JSON(`{"to":"a@example.com"}`), Priority: job.DefaultPriority}
	if change != nil {
		change(&s)
	}
	model.NormalizeSpec(&s)
	return &command.Submit{Spec: s}
}

func Assignment() command.Assignment {
	return command.Assignment{Agent: "agent-1", Session: "s1", Node: "n1"}
}

// FinishAttempt finishes a job's current attempt. The last argument is an optional callback that
// can modify the command before it is applied.
func (h *Harness) FinishAttempt(id job.ID, outcome job.Outcome, next job.State, change func(*command.FinishAttempt)) {
	h.T.Helper()
	c := &command.FinishAttempt{Job: id, Fence: h.Job(id).Fence, Outcome: outcome, NextState: next}
	if change != nil {
		change(c)
	}
	h.MustApply(c)
}

func (h *Harness) Dispatch(id job.ID) job.Fence {
	h.T.Helper()
	h.MustApply(&command.Dispatch{Job: id, Assign: Assignment()})
	return h.Job(id).Fence
}

func CallbackTemplate(typ string) *model.Template {
	t := &model.Template{Spec: model.Spec{Type: typ, Priority: job.DefaultPriority}}
	model.NormalizeSpec(&t.Spec)
	return t
}

// CreateBatchCommand returns a command that creates a batch with n jobs and all three callbacks.
func CreateBatchCommand(n int) *command.CreateBatch {
	c := &command.CreateBatch{Spec: model.BatchSpec{
		OnSuccess:  CallbackTemplate("on-success"),
		OnFailure:  CallbackTemplate("on-failure"),
		OnComplete: CallbackTemplate("on-complete"),
	}}
	for range n {
		c.Jobs = append(c.Jobs, *SubmitCommand(nil))
	}
	return c
}

// DependentSubmit returns a submission that depends on the given jobs.
func DependentSubmit(dependencies ...job.ID) *command.Submit {
	return DependentSubmitWithPolicy(job.DependencyFailureFail, dependencies...)
}

func DependentSubmitWithPolicy(policy job.DependencyFailurePolicy, dependencies ...job.ID) *command.Submit {
	return SubmitCommand(func(s *model.Spec) { s.DependsOn = &job.DependsOn{Jobs: dependencies, OnFailure: policy} })
}

// WantJobState checks a job's state and the dependencies that it is waiting for.
func (h *Harness) WantJobState(id job.ID, want job.State, waitingFor ...job.ID) {
	h.T.Helper()
	if j := h.Job(id); j.State != want || !slices.Equal(j.WaitingFor, waitingFor) {
		h.T.Errorf("job %d is %s and waiting for %v, want %s and %v", id, j.State, j.WaitingFor, want, waitingFor)
	}
}

// LogLines returns n log lines, numbered from the given sequence number and padded to size bytes.
func LogLines(from, n int, size int) []job.LogLine {
	lines := make([]job.LogLine, n)
	for i := range lines {
		seq := int64(from + i)
		text := fmt.Sprintf("%06d ", seq)
		lines[i] = job.LogLine{
			Seq:   seq,
			Time:  1000,
			Level: "info",
			Text:  text + strings.Repeat("x", max(0, size-len(text))),
		}
	}
	return lines
}

func (h *Harness) ReadJobLog(id job.ID, q query.LogQuery) []query.JobLogLine {
	h.T.Helper()
	rows, err := h.Machine.Query().JobLog(h.T.Context(), id, q)
	testenv.NoError(h.T, err)
	return rows
}

// CompleteJob dispatches a job and finishes it successfully.
func (h *Harness) CompleteJob(id job.ID) {
	h.T.Helper()
	h.Dispatch(id)
	h.MustApply(&command.FinishAttempt{
		Job:       id,
		Fence:     h.Job(id).Fence,
		Outcome:   job.OutcomeCompleted,
		NextState: job.Completed,
	})
}

func IdempotentSubmit(key, hash string) *command.Submit {
	s := SubmitCommand(func(spec *model.Spec) { spec.IdempotencyKey = key })
	s.BodyHash = []byte(hash)
	return s
}

// SubmitAndCompleteJobs submits, dispatches and completes n jobs, using one log entry for each
// stage.
func (h *Harness) SubmitAndCompleteJobs(n int) (ids []job.ID) {
	h.T.Helper()
	submits := make([]command.Command, n)
	dispatches := make([]command.Command, n)
	finishes := make([]command.Command, n)

	for i := range submits {
		submits[i] = SubmitCommand(nil)
	}
	for i, r := range h.Apply(submits...) {
		ids = append(ids, r.Job)
		dispatches[i] = &command.Dispatch{Job: r.Job, Assign: Assignment()}
	}

	// An attempt's fencing token is the index of the entry that dispatched it, so all of these jobs share one.
	fence := job.Fence(h.Apply(dispatches...)[0].Index)
	for i, id := range ids {
		finishes[i] = &command.FinishAttempt{
			Job:       id,
			Fence:     fence,
			Outcome:   job.OutcomeCompleted,
			NextState: job.Completed,
		}
	}
	h.Apply(finishes...)
	h.Flush()
	return ids
}

func (h *Harness) CompleteAndDelete(ids []job.ID) {
	h.T.Helper()
	for _, id := range ids {
		h.CompleteJob(id)
	}
	h.MustApply(&command.Delete{Jobs: ids})
}

func FinishedJobs(h *Harness, failed bool) (jobs []*model.Job) {
	h.T.Helper()
	scan := &query.FinishedScan{Failed: failed}
	err := h.Machine.Query().EachFinished(h.T.Context(), scan, h.Now, func(f *query.Finished) bool {
		for _, j := range f.Jobs {
			jobs = append(jobs, j.Job)
		}
		return true
	})
	testenv.NoError(h.T, err)
	return jobs
}

func (h *Harness) ActiveJobs(ctx context.Context) (jobs []*model.Job, err error) {
	err = h.Machine.Query().EachActiveJob(ctx, func(j *model.Job) error {
		jobs = append(jobs, j)
		return nil
	})
	return jobs, err
}
