package replaytest

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// This file holds the part of a trial that acts as the outside world: the systems that a program's steps call,
// and the clients that signal and cancel its jobs.

// A report is the request that a step's function sends.
type report struct {
	effect
	Job job.ID `json:"job,string"`
	Key string `json:"key"`
}

// A response specifies how the function ends.
type response struct {
	Value string `json:"value,omitempty"`
	Fault fault  `json:"fault,omitempty"`
	// Cancel makes the function cancel the submitted job first. It is only for a test helper, which has no API.
	Cancel bool `json:"cancel,omitempty"`
}

// perform records a call of a step's function, and does its work.
func (tr *trial) perform(ctx context.Context, r report) response {
	s := tr.statement(r.stepID)
	c := s.call(tr.record(r))
	tr.awaitSibling(ctx, s)
	tr.ledger.enter(r.stepID, c)

	e := event{Cancel: c.Cancels}
	if c.Fault == "" {
		e = s.WhileRunning
	}
	tr.send(ctx, r.Job, e, r.Step)
	if e.Cancel && tr.want.cancelsRunningChild && c.Fault != faultHang {
		tr.poll(ctx, r.Job, func(j *job.Job) bool { return j.Steps.SagaState().CancelRequested })
	}

	if c.Fault == faultLost {
		tr.awaitKill(ctx)
	}
	cancelsInHelper := tr.client == nil && (e.Cancel || c.Fault == "" && s.AfterOutcome.Cancel)
	return response{Value: fmt.Sprint(r.Step, "#", r.Attempt), Fault: c.Fault, Cancel: cancelsInHelper}
}

// record returns the number of earlier calls of the same step.
func (tr *trial) record(r report) (earlier int) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for _, other := range tr.reports {
		if other.stepID == r.stepID {
			earlier++
		}
	}

	tr.reports = append(tr.reports, r)
	if tr.stuck != nil && len(tr.reports) <= len(tr.want.effects) { // an endless loop is not progress
		tr.stuck.Reset(*programTimeout)
	}
	return earlier
}

func (tr *trial) awaitSibling(ctx context.Context, s *statement) {
	tr.called.open(s.Name)
	if s.AfterCallOf != "" {
		tr.called.await(ctx, s.AfterCallOf)
	}
	if s.AfterOutcomeOf != "" {
		tr.recorded.await(ctx, s.AfterOutcomeOf)
		time.Sleep(20 * time.Millisecond) // lets a faulty SDK deliver that outcome
	}
}

func (tr *trial) awaitKill(ctx context.Context) {
	tr.mu.Lock()
	tr.killedCalls++
	if tr.killedCalls == tr.want.killedCalls {
		tr.readyForKill()
	}
	tr.mu.Unlock()
	<-ctx.Done()
}

// statement returns an empty statement for a step that the prediction lacks.
func (tr *trial) statement(id stepID) *statement {
	if s := tr.want.steps[id]; s != nil {
		return s
	}
	return &statement{}
}

// send sends a signal to the job, or cancels the submitted job.
func (tr *trial) send(ctx context.Context, id job.ID, e event, cause string) {
	var err error
	switch {
	case tr.client == nil: // a test helper has received the events in advance
		return
	case e.Cancel:
		tr.isCancelled.Store(true)
		_, err = tr.client.Jobs.Cancel(context.WithoutCancel(ctx), tr.rootID(), cause)
	case e.Signal != "":
		_, err = tr.client.Jobs.Signal(ctx, id, e.Signal, cause)
	default:
		return
	}

	tr.log("--", e)
	if err != nil {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.problems = append(tr.problems, fmt.Sprintf("sending %+v: %v", e, err))
	}
}

// sendWhenSuspended may reach the leader before or after the attempt's result. Only the cancellation of a child
// waits for it, because the outcome of a child that is stopped while it runs is unknown.
func (tr *trial) sendWhenSuspended(ctx context.Context, id job.ID, e event, cause string) {
	if e.Cancel && id != tr.rootID() {
		tr.poll(ctx, id, func(j *job.Job) bool { return j.State.Waiting() })
	}
	tr.send(ctx, id, e, cause)
}

// poll waits until a job meets a condition, has finished or cannot be read.
func (tr *trial) poll(ctx context.Context, id job.ID, condition func(*job.Job) bool) {
	for ctxutil.Sleep(ctx, 20*time.Millisecond) {
		if j, err := tr.client.Jobs.Get(ctx, id); err != nil || j.State.Terminal() || condition(j) {
			return
		}
	}
}

// rootID returns the ID of the submitted job, which is the first one to be dispatched.
func (tr *trial) rootID() job.ID {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.jobs[0]
}

func (tr *trial) addJob(id job.ID) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if !slices.Contains(tr.jobs, id) {
		tr.jobs = append(tr.jobs, id)
	}
}
