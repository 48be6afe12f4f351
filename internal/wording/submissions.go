package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

var submissionsCatalog = map[*fact.Code]message{
	fact.AlreadyFinished: {text: "cannot be replaced because it has already finished (state: {state})"},
	fact.BatchCancelled:  {text: "cannot add to batch {batch} because it was cancelled"},
	fact.BatchClosed: {
		text: "batch {batch} is closed",
		hint: "add jobs before closing the batch; after it is closed, only a running job in the batch can add jobs, and that job must pass its own ID as from_job",
	},
	fact.BatchEnded:    {text: "batch {batch} has already ended (state: {state})"},
	fact.BatchFailed:   {text: "{failed} of {total} jobs did not complete<, and {batches} of its child batches failed>"},
	fact.BatchNotFound: {text: "batch {batch} not found"},
	fact.BatchOfOtherIdentity: {
		text: "{cause}",
		hint: "another identity created batch {batch}; a running job of the batch can add to it by passing from_job and fence, with a token that has the agent and submitter roles",
	},
	fact.BatchTooDeep: {
		text: "batch {batch} is already at the maximum nesting depth of {depth}",
		hint: "create the batch without a parent, or choose a parent that is less deeply nested",
	},
	fact.BlocksSubmission: {text: "blocks this submission"},
	fact.DeduplicationInBatch: {
		text: "a job in a batch cannot be merged into an existing job, because the batch would not wait for that job",
		hint: "remove the debounce and collect fields; if you use the unique field, set unique.on_conflict to reject",
	},
	fact.DeduplicationKey:      {text: "unique, debounce or collect key"},
	fact.DependencyAwaitsRetry: {text: "job {job} finished (state: {state}); waiting until that job is retried and completes"},
	fact.DependencyFailed:      {text: "dependency job {job} did not complete (state: {state})"},
	fact.DependencyFinished:    {text: "job {job} finished (state: {state})"},
	fact.DependentsRemain:      {text: "{count} dependent jobs remain to be notified"},
	fact.DuplicateInRequest:    {text: "it has the same unique key as the job at index {index}"},
	fact.HasOrderingKey:        {text: "cannot be replaced because it has an ordering key"},
	fact.HasOtherLimits:        {text: "is pending with different limits; to replace that job, submit the new job with the same limits"},
	fact.IdempotencyKey:        {text: "idempotency key"},
	fact.IdempotencyKeyReused: {
		text: "idempotency key {key|quote} was already used with a different request body",
		hint: "use a new key for a new job, or resend exactly the same body",
	},
	fact.ItemRejected: {
		text: "job at index {index} of the batch: {cause}",
		hint: "{cause|hint}",
	},
	fact.JobNotInBatch: {
		text: "batch {batch} is closed, and job {job} cannot add to it because the job is not in the batch",
		hint: "set from_job to a running job in the batch",
	},
	fact.KeyUsedByOther: {
		text: "{identity} lacks the {permission|quote} permission for the job or run that has the same {key}",
		hint: "use a key that other identities do not use, for example by starting it with your name",
	},
	fact.KeyOwnerNotInBatch: {
		text: "idempotency key {key|quote} belongs to job {job}, which is not in the batch",
		hint: "use a new key for a new job",
	},
	fact.RemovableOptionDeclared: {
		text: "{cause} (the task {type} declares {option})",
		hint: `to submit the job without that option, add "without": ["{option}"]`,
	},
	fact.MetadataDiffers: {
		text: "the job has the same deduplication key as another job, but different metadata",
		hint: "to keep both jobs, as for two tenants, list metadata in unique.by beside payload or your other fields, or use different keys; to merge them, move the changing value to correlation_id",
	},
	fact.NotUnique: {
		text:    "job {job} has the same unique key and {effect}",
		hint:    "see the existing job with {0}; set unique.on_conflict to choose how duplicates are handled",
		actions: []action{request(job.ActionShowJob, "{job}")},
	},
	fact.OptionDeclared: {
		text: "{cause} (the task {type} declares {option})",
		hint: "{cause|hint}",
	},
	fact.PayloadsCollected: {text: "collected {count} payloads"},
	fact.Replaced:          {text: "replaced by a newer submission"},
	fact.TooManyDependents: {
		text: "the limit of {limit} dependents has been reached for job {job}",
		hint: "add one intermediate job that depends on that job, and make the other jobs depend on the intermediate job",
	},
	fact.UniqueKey: {text: "unique key"},
	fact.UnknownDependency: {
		text: "job {job} in depends_on does not exist",
		hint: "submit dependencies first, or submit all the jobs in one atomic batch; finished jobs are deleted after their retention period",
	},
	fact.UnknownDependencyIndex: {text: "depends_on.items contains index {index}, which does not refer to an earlier job in the same atomic batch"},
}
