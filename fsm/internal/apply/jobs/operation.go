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
	"github.com/orrery-io/orrery/internal/gate"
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
	running := entry.CountWhere(a.rows, func(op *model.Operation) bool {
		// Bulk deletions have their own quota of running operations, and all other actions share a
		// second quota. If a full disk stalls the other operations, an operator can still start a
		// deletion to free space.
		sharesQuota := (op.Action == job.BulkDelete) == (c.Action == job.BulkDelete)
		return op.State == job.OperationRunning && sharesQuota
	})
	if running >= job.MaxRunningOperations {
		return fact.TooManyOperations.Reject(job.MaxRunningOperations)
	}

	id := a.IssueID()
	op := &model.Operation{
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
	a.rows.Put(op.Key(), op)
	a.Events.EmitOperation(job.OperationStarted, op, op.Action.String()+" "+op.Filter)
	r.Job = op.ID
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

	op := new(*old)
	op.Rev = a.NextRev(op.ID, op.Rev)
	denied := a.PrincipalNamed(op.CreatedBy).Check(access.Operate, access.Target{Namespace: op.Namespace})
	if denied != nil {
		op.Error = record.TruncateEventDetail(denied.Message)
		r.Job = op.ID
		a.markOperationEnded(op, job.OperationFailed)
		a.rows.Put(op.Key(), op)
		return nil //nolint:nilerr // the operation fails, but the command succeeds
	}

	a.Actor = op.CreatedBy
	op.Position = min(max(old.Position, c.ScannedThroughID), old.MaxJobID)
	op.JobsToRevisit = nil
	for _, rejected := range c.RejectedJobs {
		recordOperationFailure(op, rejected.Job, rejected.Message)
	}

	for i, id := range c.Jobs {
		j := a.jobs.Find(id)
		if j != nil && j.Rev != c.JobRevs[i] {
			op.JobsToRevisit = append(op.JobsToRevisit, id)
			continue
		}
		a.applyOperationToJob(op, id)
		// Apply this job's effects on related jobs now, because the next job in c.Jobs may be its duplicate or its dependent.
		a.dependencies.DrainRelationUpdates()
	}

	r.Job = op.ID
	r.AffectedCount = int(op.Done - old.Done)
	if c.IsLastStep && len(op.JobsToRevisit) == 0 {
		a.markOperationEnded(op, job.OperationCompleted)
	}
	a.rows.Put(op.Key(), op)
	return nil
}

// applyOperationToJob applies the operation's action to one job, using the handler for the
// equivalent single-job command. It counts the job as done, skipped or failed.
func (a *operationApplier) applyOperationToJob(op *model.Operation, id job.ID) {
	var result command.Result
	var err *job.Error
	eventCount := len(a.Events.Events)
	switch op.Action {
	case job.BulkCancel:
		err = a.control.CancelJob(&command.Cancel{
			Job:    id,
			Reason: model.TruncateReason(op.Reason),
			Force:  op.Force,
		}, &result)
	case job.BulkRetry:
		err = a.retry(op, id)
	case job.BulkDelete:
		if j := a.jobs.Find(id); j != nil && j.HasUnsettledSaga() {
			err = fact.RollbackOwed.Reject(id, fact.Names(j.Sagas().Owed()))
			break
		}
		err = a.control.deleteJobs(&command.Delete{Jobs: []job.ID{id}}, &result)
	case job.BulkSet:
		err = a.control.editWaitingJob(&command.EditJob{Job: id, Change: op.Set}, &result)
	}

	switch {
	case err == nil && len(a.Events.Events) > eventCount: // every action emits an event if it changes the job
		op.Done++
		if op.Action == job.BulkRetry && a.jobs.Find(id).AwaitsTurn {
			op.AwaitingTurn++
		}
	case err == nil, err.Code == "wrong_state", err.Kind == job.NotFound:
		op.Skipped++
	default:
		recordOperationFailure(op, id, err.Message)
	}
}

// retry retries one job. A dead letter that must be retried from a step is a failure of the operation, so
// that the operator sees its ID.
func (a *operationApplier) retry(op *model.Operation, id job.ID) *job.Error {
	var result command.Result
	j := a.jobs.Find(id)
	if j != nil {
		if dependency := a.control.deletedDependency(j); dependency != 0 {
			return fact.DependencyDeleted.Reject(id, dependency)
		}
		if a.SchemaVersion >= gate.ChildRetries && a.control.isAbandonedChild(j) {
			return nil
		}
	}
	if j == nil || !j.State.DeadLetter() {
		return a.control.retryJob(&command.Retry{Job: id}, &result)
	}

	err := a.control.retryDeadLetters(&command.RetryDeadLetters{
		Jobs:       []job.ID{id},
		NewPayload: op.Set.Payload,
		NewQueue:   op.Set.Queue,
	}, &result)
	// retryDeadLetters skips a job without saying why. If it did, plan the retry again to obtain the reason.
	if err != nil || result.AffectedCount > 0 || !a.control.canRetryDeadLetter(j) {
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

// markOperationEnded moves op to a terminal state. op must not have been stored yet. A large payload
// is discarded, because an ended operation stays in memory for a week.
func (a *operationApplier) markOperationEnded(op *model.Operation, state job.OperationState) {
	op.State = state
	op.FinishedAt = a.Now
	op.JobsToRevisit = nil
	if len(op.Set.Payload)+len(op.Set.PayloadBytes) > maxEndedOperationPayloadBytes {
		op.Set.Payload = nil
		op.Set.PayloadBytes = nil
	}

	text := fact.OperationTotals.Text(state, op.Done, op.Skipped, op.Failed)
	if op.Error != "" {
		text += "; " + op.Error
	}
	a.Events.EmitOperation(job.OperationEnded, op, text)
	a.evictEndedOperations(op)
}

// Limits on the ended operations of one namespace. No quota rejects a bulk cancellation or deletion,
// so only these limits bound the memory that they leave behind.
const (
	maxEndedOperations     = 1000
	maxEndedOperationBytes = 1 << 20
	minEndedOperations     = 10 // kept whatever their size, so that clients can read the outcomes
)

// evictEndedOperations deletes the oldest ended operations of a namespace to make room for newest, which has just
// ended but is still stored as running. Ended operations may use a quarter of the resident_bytes quota, but the
// newest minEndedOperations are kept even if they exceed it.
func (a *operationApplier) evictEndedOperations(newest *model.Operation) {
	room := int64(maxEndedOperationBytes)
	if q := a.Catalog.Quota(newest.Namespace); q != nil && q.Limits.ResidentBytes > 0 {
		room = min(room, q.Limits.ResidentBytes/4)
	}

	ended := entry.RowsWhere(a.rows, func(o *model.Operation) bool {
		return o.Namespace == newest.Namespace && o.State != job.OperationRunning
	})
	newestFirst := func(x, y *model.Operation) int {
		return cmp.Or(cmp.Compare(y.FinishedAt, x.FinishedAt), cmp.Compare(y.ID, x.ID))
	}
	slices.SortFunc(ended, newestFirst)

	for i, o := range slices.Insert(ended, 0, newest) {
		room -= int64(tables.OperationSize(o))
		isOverBudget := i >= minEndedOperations && room < 0
		if i >= maxEndedOperations || isOverBudget {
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

	op := new(*old)
	op.Rev = a.NextRev(op.ID, op.Rev)
	state := job.OperationCancelled
	if c.Error != "" {
		state = job.OperationFailed
		op.Error = record.TruncateEventDetail(c.Error)
	}

	a.markOperationEnded(op, state)
	a.rows.Put(op.Key(), op)
	r.Job = op.ID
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
