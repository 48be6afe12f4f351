package jobs

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/model"
)

// KeepOutput records that no retry will repeat the first size bytes of the latest attempt's output. j must not have
// been stored yet.
func KeepOutput(j *model.Job, size int64) {
	if last := len(j.Attempts) - 1; size > j.Attempts[last].KeptOutputBytes {
		j.Attempts = slices.Clone(j.Attempts)
		j.Attempts[last].KeptOutputBytes = size
	}
}

// rewindOutput gives up the output that j has kept since the last function step that remains in its history. The
// handler sends that output again, because the retry has removed the later steps and the checkpoint.
func (a *DurableStepApplier) rewindOutput(j *model.Job, plan *retryplan.JobPlan) {
	// Steps from before gate.StoredOutput have no positions, so it is not known which output is theirs.
	hasPosition := func(change retryplan.Change) bool { return change.Step.OutputAttempt > 0 }
	if plan.Job.Checkpoint == nil && !slices.ContainsFunc(plan.Finished, hasPosition) {
		return
	}

	end := *entry.CopyOrZero(j.Ledger.OutputStart)
	for step := range model.StepsBackward(j, a.history.Finished) {
		if step.Kind == job.StepFunction && step.Error == nil {
			end = model.OutputPosition{Attempt: step.OutputAttempt, Offset: step.OutputBytes}
			break
		}
	}

	isDropped := func(cut model.OutputCut) bool { return cut.Attempt <= j.AttemptsDropped }
	cuts := slices.DeleteFunc(slices.Clone(j.Ledger.OutputCuts), isDropped)
	j.Attempts = slices.Clone(j.Attempts)
	for i := range j.Attempts {
		at := &j.Attempts[i]
		var kept int64
		if at.Number == end.Attempt {
			kept = end.Offset
		}
		if at.Number >= end.Attempt && at.KeptOutputBytes > kept {
			cuts = append(cuts, model.OutputCut{Epoch: j.Ledger.Epoch, Attempt: at.Number, Bytes: at.KeptOutputBytes - kept})
			at.KeptOutputBytes = kept
		}
	}
	if len(cuts) > 0 {
		j.Ledger.OutputCuts = cuts
	}
}
