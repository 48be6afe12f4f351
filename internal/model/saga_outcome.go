package model

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// HasDoneWork reports whether a finished step, which may be nil, has succeeded through its function or a child. A race
// that a signal or a timer has won has not.
func HasDoneWork(step *job.Step) bool {
	return step != nil && step.Error == nil && (step.Children == nil || step.Children.Completed > 0)
}

// SagaOutcome returns the value of job.Sagas.Outcome.
func (j *Job) SagaOutcome() *job.SagaOutcome {
	sagas := j.Sagas()
	var all job.SagaOutcome
	for _, saga := range sagas.RolledBack {
		all.Undone = append(all.Undone, saga.Undone...)
	}
	all.Undone = append(all.Undone, sagas.Undone()...)

	for _, saga := range sagas.Closed {
		all.Standing = append(all.Standing, saga.Standing...)
		all.Unknown = append(all.Unknown, saga.Unknown...)
	}
	for _, step := range sagas.Steps {
		j.addToOutcome(&all, step)
	}

	if len(all.Undone)+len(all.Standing)+len(all.Unknown)+len(all.Running) == 0 {
		return nil
	}
	return &all
}

// RemainsOfSaga returns the record that the named block would leave if it were closed now.
func (j *Job) RemainsOfSaga(name string) job.ClosedSaga {
	var outcome job.SagaOutcome
	for _, step := range j.Sagas().Steps {
		if step.Saga == name {
			j.addToOutcome(&outcome, step)
		}
	}
	return job.ClosedSaga{Name: name, Standing: outcome.Standing, Unknown: outcome.Unknown}
}

// addToOutcome adds a step of an unfinished block to the lists that apply, other than Undone.
func (j *Job) addToOutcome(outcome *job.SagaOutcome, step job.SagaStep) {
	if step.Undone || step.NoEffect {
		return
	}

	hasReturned := step.Compensation != "" && !step.AwaitsCompensation
	isRecorded := func(done job.Step) bool { return done.Name == step.Name && HasDoneWork(&done) }
	if step.Completed || hasReturned || slices.ContainsFunc(j.Steps.Done, isRecorded) { // cluster version 3 does not set Completed
		outcome.Standing = append(outcome.Standing, step.Name)
		return
	}

	if step.HasCompletedChild {
		outcome.Standing = append(outcome.Standing, step.Name)
	}
	isCalling := step.Fence == j.Fence && j.State.Active()
	switch {
	case step.Interrupted, step.Fence != 0 && !isCalling:
		outcome.Unknown = append(outcome.Unknown, step.Name)
	case isCalling, step.UnfinishedChildren > 0:
		outcome.Running = append(outcome.Running, step.Name)
	}
}
