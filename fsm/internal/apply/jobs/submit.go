package jobs

import (
	"bytes"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// SubmissionApplier creates the jobs and batches that clients and workflow steps submit.
type SubmissionApplier struct {
	*entry.Context
	keys      *tables.KeyTable
	queueRows *tables.QueueTable

	audit        *store.AuditLog
	jobs         *store.Jobs
	quotas       *store.Quotas
	Dedup        *Deduplicator
	batches      *BatchApplier
	dependencies *DependencyApplier
	dispatcher   *dispatchApplier
}

func (a *SubmissionApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.submitJob),
		entry.WithResult(a.submitAll),
		entry.WithResult(a.createBatch),
		entry.NoResult(a.createFailureHandler),
	}
}

// submitJob creates a job, or returns the existing job for a repeated idempotency key.
func (a *SubmissionApplier) submitJob(c *command.Submit, r *command.Result) *job.Error {
	existingID, err := a.CheckSubmission(c, 0)
	if err != nil {
		return err
	}
	if existingID != 0 {
		r.Job = existingID
		r.Existing = true
		return nil
	}

	if err := a.admitSubmissions(nil, *c); err != nil {
		return err
	}
	a.RecordSubmission(c, r)
	return nil
}

// CheckSubmission validates a submission against the current state. It returns the ID of the job
// that already has the submission's idempotency key, or zero.
func (a *SubmissionApplier) CheckSubmission(c *command.Submit, itemIndex int) (existingID job.ID, err *job.Error) {
	// Look up the key first. A repeated submission must find its job even if the other checks would now fail.
	existingID, err = a.findByIdempotencyKey(c)
	if err != nil || existingID != 0 {
		return existingID, err
	}

	if err := a.batches.checkAccepts(c); err != nil {
		return 0, err
	}
	return 0, a.checkDedupAndDependencies(c, itemIndex)
}

// checkDedupAndDependencies rejects a submission that conflicts with a unique job or has invalid
// dependencies. itemIndex is its position in the request.
func (a *SubmissionApplier) checkDedupAndDependencies(c *command.Submit, itemIndex int) *job.Error {
	if !c.Spec.Deduplicates() && !c.Spec.WaitsBeforeDispatch() {
		return nil
	}

	if c.Spec.Batch != 0 && mayMerge(&c.Spec) {
		return nameDeclaredDeduplication(fact.DeduplicationInBatch.Reject(), &c.Spec)
	}
	if err := a.Dedup.checkUniqueConflict(&c.Spec); err != nil {
		return nameDeclaredDeduplication(err, &c.Spec)
	}
	return a.dependencies.check(c, itemIndex)
}

// nameDeclaredDeduplication adds to a rejection that the task has declared the option that caused it, if it has.
func nameDeclaredDeduplication(err *job.Error, s *model.Spec) *job.Error {
	if declared := s.FromTask & model.DeduplicationOptions; declared != 0 {
		return fact.RemovableOptionDeclared.Wrap(err, s.Type, declared.Names()[0])
	}
	return err
}

// mayMerge reports whether a submission can result in an existing job because of its deduplication key.
func mayMerge(s *model.Spec) bool {
	return s.Deduplicates() && (s.Unique == nil || s.Unique.OnConflict != job.ConflictReject)
}

// RecordSubmission creates a job for a validated submission. If the submission duplicates an
// existing job, it may be merged into that job instead.
func (a *SubmissionApplier) RecordSubmission(c *command.Submit, r *command.Result) {
	var predecessor job.ID
	if c.Spec.Deduplicates() {
		predecessor = a.Dedup.mergeIntoDuplicate(c, r)
		if r.Existing {
			return
		}
	}
	r.Job, r.Dispatched = a.InsertJob(c, predecessor, nil)
}

// submitAll submits jobs atomically. If any submission is rejected, no job is created.
func (a *SubmissionApplier) submitAll(c *command.SubmitAll, r *command.Result) *job.Error {
	if len(c.Jobs) == 0 {
		return nil // leave r.Jobs nil rather than empty, so that the result is the same after it is reloaded from disk
	}

	// Check every item before storing any, because a rejection does not undo changes.
	ids := make([]job.ID, len(c.Jobs)) // each item's job; until the second loop, only jobs that already exist
	var firstItemByKey map[string]int  // the index of the first job with each idempotency key
	dedupKeys := map[string]int{}
	for i := range c.Jobs {
		item := &c.Jobs[i]
		existingID, err := a.CheckSubmission(item, i)
		if err == nil && existingID == 0 {
			err = checkDedupKeyWithinRequest(dedupKeys, c.Jobs, i)
		}
		if err != nil {
			return fact.ItemRejected.Wrap(err, i)
		}
		ids[i] = existingID

		if item.Spec.IdempotencyKey == "" {
			continue
		}
		if firstItemByKey == nil {
			firstItemByKey = make(map[string]int, len(c.Jobs)-i)
		}
		earlier, isRepeat := firstItemByKey[item.Spec.IdempotencyKey]
		if !isRepeat {
			firstItemByKey[item.Spec.IdempotencyKey] = i
		} else if !bytes.Equal(c.Jobs[earlier].BodyHash, item.BodyHash) || c.Jobs[earlier].Spec.Batch != item.Spec.Batch {
			return fact.ItemRejected.Wrap(fact.IdempotencyKeyReused.Reject(item.Spec.IdempotencyKey), i)
		}
	}
	if err := a.admitSubmissions(ids, c.Jobs...); err != nil {
		return err
	}

	// Nothing can fail from here on. An item that repeats an idempotency key gets the earlier item's job.
	for i := range c.Jobs {
		item := &c.Jobs[i]
		if earlier, isRepeat := firstItemByKey[item.Spec.IdempotencyKey]; isRepeat && earlier < i {
			ids[i] = ids[earlier]
		}
		if ids[i] != 0 {
			r.Duplicates = append(r.Duplicates, command.Duplicate{Item: i})
			continue
		}

		resolveItemDependencies(item, ids)
		var result command.Result
		a.RecordSubmission(item, &result)
		ids[i] = result.Job
		if result.Existing {
			r.Duplicates = append(r.Duplicates, command.Duplicate{Item: i, Outcome: result.DedupOutcome})
		}
	}

	r.Jobs = ids
	r.Existing = len(r.Duplicates) == len(ids)
	r.AffectedCount = len(ids) - len(r.Duplicates)
	return nil
}

// checkDedupKeyWithinRequest checks whether item i of a request repeats the deduplication key of an
// earlier item. If so, and item i uses job.ConflictReject or has other metadata, it returns a rejection.
//
// dedupIndexes maps each key seen so far to the first item that used the key. The function adds a
// new key to this map.
func checkDedupKeyWithinRequest(dedupIndexes map[string]int, jobs []command.Submit, i int) *job.Error {
	spec := &jobs[i].Spec
	key := record.DedupKey(spec)
	earlier, isRepeat := dedupIndexes[key]
	switch {
	case key == "": // the item is not deduplicated
	case !isRepeat:
		dedupIndexes[key] = i
	case !spec.HasSameMetadata(&jobs[earlier].Spec):
		return nameDeclaredDeduplication(fact.MetadataDiffers.Reject(), spec)
	case !mayMerge(spec):
		return nameDeclaredDeduplication(fact.DuplicateInRequest.Reject(earlier), spec)
	}
	return nil
}

// resolveItemDependencies replaces the indexes in DependsOn.Items with the IDs of the corresponding
// jobs.
func resolveItemDependencies(c *command.Submit, ids []job.ID) {
	if c.Spec.DependsOn == nil || len(c.Spec.DependsOn.Items) == 0 {
		return
	}

	dependsOn := *c.Spec.DependsOn
	for _, itemIndex := range dependsOn.Items {
		if id := ids[itemIndex]; !slices.Contains(dependsOn.Jobs, id) {
			dependsOn.Jobs = append(dependsOn.Jobs, id)
		}
	}
	dependsOn.Items = nil
	c.Spec.DependsOn = &dependsOn
}

// matchesImport reports whether s and j describe the same work, and one of them is an imported copy.
// Their hashes differ, because a copy spells out the defaults that the original request omitted.
func matchesImport(s *model.Spec, j *model.Job) bool {
	if j == nil || !s.HasSameMetadata(j.Spec) {
		return false
	}

	_, importing := s.Metadata.Get(model.ImportedFrom)
	_, imported := j.Metadata.Get(model.ImportedFrom)
	if !importing && !imported {
		return false
	}
	return s.Type == j.Type && bytes.Equal(s.PayloadBytes, j.PayloadBytes) &&
		bytes.Equal(jsonscan.Canonical(s.Payload), jsonscan.Canonical(j.Payload))
}

// findByIdempotencyKey returns the job that already has the submission's idempotency key, or 0. It
// rejects a reuse of the key with a different body.
func (a *SubmissionApplier) findByIdempotencyKey(c *command.Submit) (job.ID, *job.Error) {
	key := c.Spec.IdempotencyKey
	if key == "" {
		return 0, nil
	}
	owner := entry.Load(a.keys.Get, a.NamespacedKey(key))
	if owner.ID == 0 {
		return 0, nil
	}

	// Check permission first, so that the error does not reveal whether another client's job has the same body.
	if err := a.Dedup.checkMayShareKey(&c.Spec, owner.ID, fact.IdempotencyKey.Text()); err != nil {
		return 0, err
	}
	if !owner.MatchesBody(c.BodyHash) && !matchesImport(&c.Spec, a.jobs.Find(owner.ID)) {
		return 0, fact.IdempotencyKeyReused.Reject(key)
	}
	return owner.ID, a.batches.checkExistingJobInBatch(c, owner.ID)
}

// InsertJob stores a new job. If predecessor is nonzero, the new job must wait for the job with
// that ID. If the job executes a workflow step, run is the step's run.
//
// If c assigns the job to an agent, InsertJob also dispatches the job. The assignment is ignored if
// the job is not ready. It is also ignored if the job's queue, type or limit is paused, or if a
// workflow run is about to cancel the job.
func (a *SubmissionApplier) InsertJob(c *command.Submit, predecessor job.ID, run *model.Run) (id job.ID, dispatched bool) {
	a.jobs.ResolveDelays(c)
	j := a.jobs.NewJob(a.Namespace, &c.Spec)
	if c.Spec.Deduplicates() || c.Spec.WaitsBeforeDispatch() {
		a.linkNewJob(j, predecessor, c.CompletedDeps)
	}

	j.RunStep = c.RunStep
	j.Parent = c.Parent
	j.Initiators = c.Initiators
	j.PinnedVersion = c.PinnedVersion
	if run != nil {
		j.Schedule = run.Schedule
		j.Tick = run.Tick
		if !model.IsGeneratedWorkflow(run.Workflow) {
			j.Workflow = run.Workflow
		}
		a.jobs.InitLocks(j, run) // the run may not be stored yet
	}

	if j.IdempotencyKey != "" {
		a.keys.Put(a.NamespacedKey(j.IdempotencyKey), j.ID, c.BodyHash)
	}

	a.audit.RecordNewJob(j, run)
	a.Events.EmitJob(job.JobSubmitted, j)

	dispatched = c.Assign != nil && a.dispatcher.canDispatchNewJob(j, run)
	if dispatched {
		a.dispatcher.openAttempt(j, c.Assign)
		j.Rev++ // the dispatch counts as a change, as it does in a separate command
	}

	a.batches.CountJob(nil, j)
	a.jobs.Insert(j)
	switch {
	case dispatched:
		a.Events.EmitAttempt(job.JobDispatched, j)
	case j.State == job.Failed: // a dependency had already failed
		a.Events.EmitJob(job.JobFailed, j).Detail = j.Error.Message
	}
	return j.ID, dispatched
}

// linkNewJob sets up the dependencies and deduplication of the new job j, which must not have been
// stored yet:
//   - It makes j wait for its dependencies. The parameter "done" lists the dependencies that are
//     known to have completed, which are skipped.
//   - If predecessor is nonzero, it makes j wait for that job too.
//   - If j uses debouncing or collecting, it starts the waiting period.
//   - If j is deduplicated, it acquires j's deduplication key.
func (a *SubmissionApplier) linkNewJob(j *model.Job, predecessor job.ID, done []job.ID) {
	a.dependencies.link(j, record.JobsToWaitFor(j.Spec, predecessor, done), false)
	a.Dedup.startDebounceOrCollect(j)
	if j.Deduplicates() && retainsDedupKey(j) {
		a.Dedup.Acquire(j)
	}
}

// admitSubmissions rejects valid submissions that exceed a quota, and otherwise counts them toward it. The count
// cannot be undone, so this must be the command's last check.
//
// Submissions that create no job are not counted: submission i if existing[i] is set, and any submission that is
// certain to be merged into an existing job. If a submission is larger than the job that it duplicates, the
// stored_bytes quota still applies.
func (a *SubmissionApplier) admitSubmissions(existing []job.ID, jobs ...command.Submit) *job.Error {
	if a.Catalog.Quota(a.Namespace) == nil {
		return nil
	}

	newJobs := 0
	for i := range jobs {
		if existing != nil && existing[i] != 0 {
			continue
		}
		spec := &jobs[i].Spec
		if spec.Deduplicates() && spec.Collect == nil { // a collected payload that does not fit becomes a new job
			match := a.Dedup.FindDuplicate(spec)
			enlargesJob := match.existingJob != nil && model.SpecSize(spec) > model.SpecSize(match.existingJob.Spec)
			if enlargesJob {
				if exceeded := a.quotas.CheckStoredBytes(a.Namespace, store.StorageNewInput); exceeded != nil {
					return exceeded
				}
			}
			if match.Outcome != 0 {
				continue
			}
		}
		newJobs++
	}

	if err := a.quotas.Check(a.Namespace, newJobs, 0); err != nil {
		return err
	}
	a.quotas.CountSubmissions(a.Namespace, newJobs)
	return nil
}
