package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

var stepsCatalog = map[*fact.Code]message{
	fact.ChildCountChanged: {
		text: "step {step|quote} was recorded with {recorded} children, but now has {count}",
		hint: "compute the inputs in a step, so that every attempt gets the same ones",
	},
	fact.ChildFinished: {text: "the job finished with the state {state}"},
	fact.ChildInputNotStored: {
		text:    "the recorded input of child {index} in step {step|quote} is not stored",
		hint:    "to use the new input, run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.ChildOutputOmitted:   {text: "the run completed, but its output was too large or came from a discarded result"},
	fact.ChildResultDiscarded: {text: "the job completed, but its result was discarded: {reason}"},
	fact.ChildRunCancelled:    {text: "the run was cancelled"},
	fact.ChildRunRetrying:     {text: "a workflow run is being retried"},
	fact.ChildSharesKey:       {text: "a child shares the concurrency key {key|quote} with its parent, and when_full would cancel one of them; use different keys"},
	fact.ChildrenStopping:     {text: "the step's earlier children are still stopping"},
	fact.ChildrenTimedOut:     {text: "{unfinished} of {count} children had not finished by the step's deadline"},
	fact.ChildrenTooDeep:      {text: "the children would exceed the child_depth limit of {limit} levels; check for endless recursion, or use continue-as-new"},
	fact.CleanupSkipped:       {text: "the cancellation stopped step {step|quote}, which may be part of the cleanup; if so, put it inside shield; if not, do not retry, because that undoes the cancellation"},
	fact.CleanupTimedOut:      {text: "the handler did not finish its cleanup within {timeout}"},
	fact.ContinueDenied: {
		text: "{cause}",
		hint: "an agent passes new input as its own identity; {cause|hint}",
	},
	fact.DuplicateOfCaller: {
		text: "the detached job has the same unique or idempotency key as job {job}, which starts it, so it would never run",
		hint: "use continue-as-new, which keeps the job and its keys, or set unique.on_conflict to replace",
	},
	fact.HistoryTooLarge:     {text: "the results of the job's steps and children would exceed the history_size limit of {mebibytes} MiB; store large results elsewhere, return references, and submit a new job"},
	fact.JobCancelled:        {text: "the job was cancelled"},
	fact.KeysReleased:        {text: "the job no longer keeps its locks and its ordering key"},
	fact.NoSignal:            {text: "no signal was received"},
	fact.ParentContinued:     {text: "its parent, job {parent}, continued as new"},
	fact.ParentFinished:      {text: "its parent, job {parent}, finished (state: {state})"},
	fact.ParentHistoryFull:   {text: "the history of its parent, job {parent}, is full"},
	fact.ParentRetried:       {text: "its parent, job {parent}, was retried from an earlier step"},
	fact.ParentStepFailed:    {text: "{kind} in parent job {parent}, step {step|quote}"},
	fact.RaceLost:            {text: "another branch won step {step|quote} of job {job}"},
	fact.SignalToFinishedJob: {text: "job {job} has finished (state: {state}) and cannot receive signals"},
	fact.SignalsTooLarge:     {text: "the job's stored signals would total {bytes} bytes, but the limit is {limit}"},
	fact.StepKindChanged: {
		text: "step {step|quote} was recorded with the kind {recorded}, but now has the kind {kind}",
		hint: "give the new step another name, or pin the handler's jobs to its version",
	},
	fact.TooManyChildren:     {text: "the job would exceed the children limit of {limit}; give each child a chunk of the items"},
	fact.TooManyDescendants:  {text: "job {root} would exceed the descendants limit of {limit}; give each child a chunk of the items"},
	fact.TooManyPendingSteps: {text: "the job has reached the pending_steps limit of {limit} unfinished sleeps, waits and child steps; use map to wait for many children"},
	fact.TooManySignals:      {text: "job {job} already has {limit} signals that it is not waiting for, which is the limit"},
	fact.TooManySteps:        {text: "the job has reached the steps limit of {limit}, which includes sleeps and waits; use continue-as-new to start a new history"},
}
