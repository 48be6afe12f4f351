package jobs

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/retryplan"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// operationApplier owns bulk operations.
type operationApplier struct {
	*entry.Context
	rows entry.Table[model.Operation]

	jobs         *store.Jobs
	dependencies *DependencyApplier
	control      *Controller
}

func (a *operationApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.startOperation),
		entry.WithResult(a.advanceOperation),
		entry.WithResult(a.cancelOrFailOperation),
		entry.WithResult(a.deleteOperations),
	}
}

// startOperation creates a bulk operation. Jobs are processed later, by advanceOperation.
func (a *operationApplier) startOperation(c *command.StartOperation, r *command.Result) *job.Error {
	if c.Action < job.BulkCancel || c.Action > job.BulkSet {
		return fact.UnknownOperationAction.Reject(int(c.Action))
	}
	running := entry.CountWhere(a.rows, func(o *model.Operation) bool {
		// Bulk deletions have their own quota of running operations, and all other actions share a
		// second quota. If a full disk stalls the other operations, an operator can still start a
		// deletion to free space.
		return o.State == job.OperationRunning && (o.Action == job.BulkDelete) == (c.Action == job.BulkDelete)
	})
	if running >= job.MaxRunningOperations {
		return fact.TooManyOperations.Reject(job.MaxRunningOperations)
	}
	id := a.IssueID()
	o := &model.Operation{
		ID:                id,
		Namespace:         a.Namespace,
		Action:            c.Action,
		Filter:            c.Filter,
		Set:               c.JobChange,
		Reason:            c.Reason,
		Force:             c.Force,
		PerSecond:         c.MaxJobsPerSecond,
		State:             job.OperationRunning,
		Rev:               1,
		CreatedAt:         a.Now,
		CreatedBy:         a.Actor,
		MaxJobID:          id - 1,
		Total:             c.MatchedJobCount,
		TotalIsLowerBound: c.TotalIsLowerBound,
	}
	a.rows.Put(o.Key(), o)
	a.Events.EmitOperation(job.OperationStarted, o, o.Action.String()+" "+o.Filter)
	r.Job = o.ID
	return nil
}

// requireRunningOperation returns a running operation in the command's namespace, or a rejection.
func (a *operationApplier) requireRunningOperation(id job.ID) (*model.Operation, *job.Error) {
	o := a.rows.Row(model.BulkOperationKey(a.Namespace, id))
	switch {
	case o == nil:
		return nil, fact.OperationNotFound.Reject()
	case o.State != job.OperationRunning:
		return nil, fact.OperationEnded.Reject(id, o.State)
	}
	return o, nil
}

// advanceOperation applies an operation to the next group of jobs and advances the operation's
// position. If a job changed after the leader selected it, the job is left alone and added to
// JobsToRevisit. The operation acts with its creator's current roles, and fails if the creator no
// longer operates the namespace.
func (a *operationApplier) advanceOperation(c *command.AdvanceOperation, r *command.Result) *job.Error {
	old, err := a.requireRunningOperation(c.Operation)
	if err != nil {
		return err
	}
	if old.Rev != c.ExpectedRev || len(c.Jobs) != len(c.JobRevs) || len(c.Jobs) > model.MaxAcceptedOperationJobs {
		return fact.OperationAdvanced.Reject(old.ID, old.Rev)
	}
	o := new(*old)
	o.Rev = a.NextRev(o.ID, o.Rev)
	if denied := a.PrincipalNamed(o.CreatedBy).Check(access.Operate, access.Target{Namespace: o.Namespace}); denied != nil {
		o.Error = record.TruncateEventDetail(denied.Message)
		r.Job = o.ID
		a.markOperationEnded(o, job.OperationFailed)
		a.rows.Put(o.Key(), o)
		return nil //nolint:nilerr // the operation fails, but the command succeeds
	}
	a.Actor = o.CreatedBy
	o.Position = min(max(old.Position, c.ScannedThroughID), old.MaxJobID)
	o.JobsToRevisit = nil
	for _, e := range c.RejectedJobs {
		recordOperationFailure(o, e.Job, e.Message)
	}
	for i, id := range c.Jobs {
		j := a.jobs.Find(id)
		if j != nil && j.Rev != c.JobRevs[i] {
			o.JobsToRevisit = append(o.JobsToRevisit, id)
			continue
		}
		a.applyOperationToJob(o, id)
		a.dependencies.DrainRelationUpdates() // apply this job's effects on related jobs now, because the next job in c.Jobs may be its duplicate or its dependent
	}
	r.Job = o.ID
	r.AffectedCount = int(o.Done - old.Done)
	if c.IsLastStep && len(o.JobsToRevisit) == 0 {
		a.markOperationEnded(o, job.OperationCompleted)
	}
	a.rows.Put(o.Key(), o)
	return nil
}

// applyOperationToJob applies the operation's action to one job, using the handler for the
// equivalent single-job command. It counts the job as done, skipped or failed.
func (a *operationApplier) applyOperationToJob(o *model.Operation, id job.ID) {
	var r command.Result
	var err *job.Error
	eventCount := len(a.Events.Events)
	switch o.Action {
	case job.BulkCancel:
		err = a.control.CancelJob(&command.Cancel{Job: id, Reason: model.TruncateReason(o.Reason), Force: o.Force}, &r)
	case job.BulkRetry:
		err = a.retry(o, id)
	case job.BulkDelete:
		err = a.control.deleteJobs(&command.Delete{Jobs: []job.ID{id}}, &r)
	case job.BulkSet:
		err = a.control.editWaitingJob(&command.EditJob{Job: id, Change: o.Set}, &r)
	}
	switch {
	case err == nil && len(a.Events.Events) > eventCount: // every action emits an event if it changes the job
		o.Done++
		if o.Action == job.BulkRetry && a.jobs.Find(id).AwaitsTurn {
			o.AwaitingTurn++
		}
	case err == nil, err.Code == "wrong_state", err.Kind == job.NotFound:
		o.Skipped++
	default:
		recordOperationFailure(o, id, err.Message)
	}
}

// retry retries one job. A dead letter that must be retried from a step is a failure of the operation, so
// that the operator sees its ID.
func (a *operationApplier) retry(o *model.Operation, id job.ID) *job.Error {
	var r command.Result
	j := a.jobs.Find(id)
	if j == nil || !j.State.DeadLetter() {
		return a.control.retryJob(&command.Retry{Job: id}, &r)
	}
	err := a.control.retryDeadLetters(&command.RetryDeadLetters{
		Jobs:       []job.ID{id},
		NewPayload: o.Set.Payload,
		NewQueue:   o.Set.Queue,
	}, &r)
	if err != nil || r.AffectedCount > 0 || !a.control.canRetryDeadLetter(j) {
		return err
	}
	if _, refusal := a.control.planRetry(j, retryplan.Options{}); refusal != nil {
		return fact.BulkRetryNeedsStep.Wrap(refusal, id)
	}
	return nil
}

// recordOperationFailure records that an operation could not change a job.
func recordOperationFailure(o *model.Operation, id job.ID, message string) {
	o.Failed++
	if len(o.Errors) < job.MaxOperationErrors {
		o.Errors = append(slices.Clip(o.Errors), job.JobError{Job: id, Message: record.TruncateEventDetail(message)})
	}
}

// maxEndedOperationPayloadBytes is the largest payload, in bytes, that an operation keeps after it has ended.
const maxEndedOperationPayloadBytes = 1 << 10

// markOperationEnded moves o to terminal state s. o must not have been stored yet. A large payload
// is discarded, because an ended operation stays in memory for a week.
func (a *operationApplier) markOperationEnded(o *model.Operation, s job.OperationState) {
	o.State = s
	o.FinishedAt = a.Now
	o.JobsToRevisit = nil
	if len(o.Set.Payload)+len(o.Set.PayloadBytes) > maxEndedOperationPayloadBytes {
		o.Set.Payload = nil
		o.Set.PayloadBytes = nil
	}
	text := fact.OperationTotals.Text(s, o.Done, o.Skipped, o.Failed)
	if o.Error != "" {
		text += "; " + o.Error
	}
	a.Events.EmitOperation(job.OperationEnded, o, text)
	a.evictEndedOperations(o)
}

// Limits on the ended operations of one namespace. No quota rejects a bulk cancellation or deletion,
// so only these limits bound the memory that they leave behind.
const (
	maxEndedOperations     = 1000
	maxEndedOperationBytes = 1 << 20
	minEndedOperations     = 10 // kept whatever their size, so that clients can read the outcomes
)

// evictEndedOperations deletes the oldest ended operations of a namespace to make room for newest,
// which is still stored as running. They may use at most a quarter of the resident_bytes quota.
func (a *operationApplier) evictEndedOperations(newest *model.Operation) {
	room := int64(maxEndedOperationBytes)
	if q := a.Catalog.Quota(newest.Namespace); q != nil && q.Limits.ResidentBytes > 0 {
		room = min(room, q.Limits.ResidentBytes/4)
	}
	ended := entry.RowsWhere(a.rows, func(o *model.Operation) bool {
		return o.Namespace == newest.Namespace && o.State != job.OperationRunning
	})
	slices.SortFunc(ended, func(x, y *model.Operation) int {
		return cmp.Or(cmp.Compare(y.FinishedAt, x.FinishedAt), cmp.Compare(y.ID, x.ID))
	})
	for i, o := range slices.Insert(ended, 0, newest) {
		room -= int64(tables.OperationSize(o))
		if i >= maxEndedOperations || i >= minEndedOperations && room < 0 {
			a.rows.Remove(o.Key())
		}
	}
}

// cancelOrFailOperation cancels an operation, or marks it as failed if c has an error.
func (a *operationApplier) cancelOrFailOperation(c *command.StopOperation, r *command.Result) *job.Error {
	old, err := a.requireRunningOperation(c.Operation)
	if err != nil {
		return err
	}
	o := new(*old)
	o.Rev = a.NextRev(o.ID, o.Rev)
	state := job.OperationCancelled
	if c.Error != "" {
		state = job.OperationFailed
		o.Error = record.TruncateEventDetail(c.Error)
	}
	a.markOperationEnded(o, state)
	a.rows.Put(o.Key(), o)
	r.Job = o.ID
	return nil
}

// deleteOperations deletes the listed operations, skipping those that are still running.
func (a *operationApplier) deleteOperations(c *command.PruneOperations, r *command.Result) *job.Error {
	for _, key := range c.Keys {
		if o := a.rows.Row(model.Key(key)); o != nil && o.State != job.OperationRunning {
			a.rows.Remove(model.Key(key))
			r.AffectedCount++
		}
	}
	return nil
}
