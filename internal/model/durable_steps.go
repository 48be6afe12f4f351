package model

import (
	"iter"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// CopyDurableSteps returns a copy of a job's steps. The caller may append to the copy's lists
// without affecting the job.
func CopyDurableSteps(j *Job) *job.Steps {
	if j.Steps == nil {
		return new(job.Steps)
	}

	s := *j.Steps
	s.Done = slices.Clip(s.Done)
	s.Waits = slices.Clip(s.Waits)
	s.Signals = slices.Clip(s.Signals)
	s.AbandonedWaits = slices.Clip(s.AbandonedWaits)
	return &s
}

// DurableStepCount returns the number of finished and unfinished steps, sleeps and waits in s, which
// may be nil.
func DurableStepCount(s *job.Steps) int {
	if s == nil {
		return 0
	}
	return len(s.Done) + s.More + len(s.ChildSteps) + len(s.Waits) + len(s.AbandonedWaits)
}

// StepsBackward iterates over the finished steps of j, starting with the latest. It calls find for those
// that are not in j's row, and stops if find returns nil.
func StepsBackward(j *Job, find func(j *Job, name string) *job.Step) iter.Seq[*job.Step] {
	return func(yield func(*job.Step) bool) {
		if j.Steps.FinishedCount() == 0 {
			return
		}

		name := j.Ledger.LastStep
		for range j.Steps.More {
			step := find(j, name)
			if step == nil || !yield(step) {
				return
			}
			name = step.Previous
		}

		for i := range slices.Backward(j.Steps.Done) {
			if !yield(&j.Steps.Done[i]) {
				return
			}
		}
	}
}

// UnfinishedSteps returns the steps of all kinds that have no outcome yet. Their numbers are zero.
func UnfinishedSteps(s *job.Steps) (steps []job.Step) {
	for _, w := range slices.Concat(s.Waits, s.AbandonedWaits) {
		steps = append(steps, job.Step{Name: w.Step, Kind: w.Kind(), Signal: w.Signal, After: w.After})
	}
	for i := range s.ChildSteps {
		steps = append(steps, s.ChildSteps[i].AsStep())
	}
	return steps
}

// DeliveredCancellation reports whether a finished step failed because its own job was cancelled. If the
// step names a child, the error came from that child instead.
func DeliveredCancellation(s *job.Step) bool {
	isCancellation := s.Error != nil && s.Error.Kind == job.JobCancelledKind
	return isCancellation && (s.Children == nil || s.Children.Child == 0)
}

const (
	// maxStepSummaryBytes is the maximum size of a result of SummarizeSteps. A run stores a summary
	// for each of its jobs.
	maxStepSummaryBytes = 4 << 10
	// maxSummaryWaits is the maximum number of waits in a result of SummarizeSteps.
	maxSummaryWaits = 4
	// stepOverheadBytes is the approximate size of a step in JSON, apart from its name and outcome.
	stepOverheadBytes = 48
	// childCountsBytes is the approximate size of a job.Children.
	childCountsBytes = 128
)

// SummarizeSteps returns a copy of the first waits and the last finished steps, without results and
// signals. It keeps as many steps as fit in maxStepSummaryBytes, which is typically about 70. It
// returns nil if there are no steps or waits.
func SummarizeSteps(steps *job.Steps) *job.Steps {
	awaited := AwaitedChildSteps(steps)
	if steps == nil || len(steps.Done)+steps.More+len(steps.Waits)+len(awaited) == 0 {
		return nil
	}

	summary := &job.Steps{
		Waits:     slices.Clone(steps.Waits[:min(len(steps.Waits), maxSummaryWaits)]),
		More:      steps.More,
		Suspended: steps.Suspended,
	}
	for i, wait := range summary.Waits {
		if wait.Retry != nil {
			summary.Waits[i].Retry = &job.StepRetry{Attempts: wait.Retry.Attempts, Failures: wait.Retry.Failures}
		}
	}

	for _, step := range awaited[:min(len(awaited), maxSummaryWaits)] {
		short := *step
		short.Error = nil
		short.Digest = ""
		short.Waits = slices.Clone(step.Waits[:min(len(step.Waits), 1)])
		summary.ChildSteps = append(summary.ChildSteps, short)
	}

	// Keep the latest finished steps that fit. They are collected newest first, and reversed afterward.
	size := stepSummarySize(summary)
	for _, step := range slices.Backward(steps.Done) {
		step.Result = nil
		step.Digest = ""
		if step.Error != nil {
			step.Error = &job.Failure{Kind: step.Error.Kind}
		}
		size += StepSize(&step)
		if size > maxStepSummaryBytes {
			break
		}
		summary.Done = append(summary.Done, step)
	}
	slices.Reverse(summary.Done)
	return summary
}

// DurableStepsSize returns the size in bytes of the names, outcomes and signal payloads in steps, which
// may be nil.
func DurableStepsSize(steps *job.Steps) (size int) {
	if steps == nil {
		return 0
	}

	for i := range steps.Done {
		size += finishedStepSize(&steps.Done[i])
	}
	for _, waits := range [][]job.StepWait{steps.Waits, steps.AbandonedWaits} {
		for _, w := range waits {
			size += waitSize(w)
		}
	}

	for i := range steps.ChildSteps {
		step := &steps.ChildSteps[i]
		size += childCountsBytes + len(step.Name) + len(step.Digest) + failureSize(step.Error)
		for _, w := range step.Waits {
			size += stepOverheadBytes + waitSize(w)
		}
	}

	for i := range steps.Signals {
		size += len(steps.Signals[i].Name) + len(steps.Signals[i].Payload)
	}
	return size + sagasSize(steps.Sagas)
}

func waitSize(w job.StepWait) int {
	n := len(w.Step) + len(w.Signal)
	if w.Retry != nil {
		n += failureSize(w.Retry.Error)
	}
	return n
}

func finishedStepSize(s *job.Step) int {
	n := len(s.Name) + len(s.Previous) + len(s.Digest) + len(s.Signal) + len(s.Result) + failureSize(s.Error)
	if s.Children != nil {
		n += childCountsBytes
	}
	return n
}

// StepSize returns the approximate size of a finished step, in bytes.
func StepSize(s *job.Step) int { return stepOverheadBytes + finishedStepSize(s) }

// stepSummarySize returns the size in bytes of a result of SummarizeSteps.
func stepSummarySize(s *job.Steps) int {
	if s == nil {
		return 0
	}
	return DurableStepsSize(s) + stepOverheadBytes*(len(s.Done)+len(s.Waits))
}
