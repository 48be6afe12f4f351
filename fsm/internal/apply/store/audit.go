package store

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// AuditLog appends to the audit log and keeps it within its limits.
type AuditLog struct {
	*entry.Context
	rows           entry.Table[model.AuditEntry]
	streams        entry.Table[model.AuditStream]
	accessState    func() model.AccessState
	setAccessState func(row model.AccessState)

	auditGrew bool // the current log entry added to the audit log
}

func (a *AuditLog) commands() []entry.Handler {
	return []entry.Handler{entry.NoResult(a.recordAudit)}
}

const (
	// auditExpiryInterval is the minimum time between two searches for expired audit entries.
	auditExpiryInterval = job.Hour
	// maxAuditDeletions is the maximum number of audit entries deleted per scan of the streams.
	maxAuditDeletions = 128
)

// append adds an entry to the audit log.
func (a *AuditLog) append(e model.AuditEntry) {
	state := a.accessState()
	state.LastAuditID++
	state.AuditEntries++
	a.setAccessState(state)

	e.ID = state.LastAuditID
	e.Time = a.Now
	e.Detail = fact.Truncate(e.Detail, job.MaxAuditTextBytes)
	e.Subject = fact.Truncate(e.Subject, job.MaxAuditTextBytes)
	owner := e.Identity
	if len(e.RequestedBy) > 0 {
		owner = e.RequestedBy[0] // so that a workflow's users cannot evict each other's entries
	}
	name, stream := model.Key(e.Category+"/"+owner), model.AuditStream{FirstTime: a.Now}
	if old := a.streams.Row(name); old != nil {
		stream = *old
	}
	a.rows.Put(auditKey(name, stream.First+stream.Count), &e)
	stream.Count++
	a.streams.Put(name, &stream)
	a.auditGrew = true
}

// FinishEntry prunes the audit log if the current log entry added to it.
func (a *AuditLog) FinishEntry() {
	if a.auditGrew {
		a.auditGrew = false
		a.Prune(job.MaxAuditEntries)
	}
}

func auditKey(stream model.Key, seq int64) model.Key {
	return model.Key(fmt.Sprintf("%s/%012x", stream, seq))
}

func (a *AuditLog) recordAudit(c *command.RecordAudit) *job.Error {
	a.append(c.Entry)
	return nil
}

// RecordItem records an item's audit entry, if it has one, with the result of its command.
func (a *AuditLog) RecordItem(it *command.Item, subject string, r *command.Result) {
	if it.Audit == nil || it.Audit.Action == "" {
		return
	}
	if r.Err != nil && r.Err.Code == access.CodeDenied {
		return // the node that serves the request records the denial, subject to its rate limit
	}
	e := *it.Audit
	e.Subject = subject
	e.Result = job.AuditOK
	e.Detail = AuditDetail(it.Command, r)
	if r.Err != nil {
		e.Result, e.Detail = job.AuditFailed, r.Err.Code // the message could quote the request
	}
	if _, isToken := it.Command.(*command.CreateToken); isToken {
		e.Category = job.AuditAdmin
	}
	a.append(e)
}

// RecordNewJob records a new job. If the job executes a workflow step, run is the step's run.
func (a *AuditLog) RecordNewJob(j *model.Job, run *model.Run) {
	if !access.IsAuditedJob(j.Spec) {
		return
	}
	e := model.AuditEntry{Identity: j.CreatedBy}
	if run != nil && j.RunStep != nil {
		e = run.StepAuditEntry(j.RunStep.Step)
	}
	a.recordJob("createPrivilegedJob", j, e)
}

// RecordScheduledJob records a new job of s. See startScheduledRun for requestedBy.
func (a *AuditLog) RecordScheduledJob(j *model.Job, s *model.Schedule, requestedBy string) {
	e := model.AuditEntry{Identity: j.CreatedBy, Subject: fact.AuditSchedule.Text(s.Name)}
	e.AddRequesters(requestedBy, s.UpdatedBy)
	a.recordJob("createPrivilegedJob", j, e)
}

// RecordChangedJob records that an identity changed j's payload or queue.
func (a *AuditLog) RecordChangedJob(j *model.Job, identity string) {
	a.recordJob("changePrivilegedJob", j, model.AuditEntry{Identity: identity})
}

// RecordRetriedJob records that the actor retried j.
func (a *AuditLog) RecordRetriedJob(j *model.Job) {
	a.recordJob("retryPrivilegedJob", j, model.AuditEntry{Identity: a.Actor})
}

// recordJob appends one entry if j uses secrets, and one with the given action if j has a privileged type.
// The entries take their identities from e, whose Subject is the job's origin, if any. The result is
// "denied" if j is a callback that failed its permission check.
func (a *AuditLog) recordJob(action string, j *model.Job, e model.AuditEntry) {
	if !access.IsAuditedJob(j.Spec) {
		return
	}
	e.Category = job.AuditExecution
	e.Namespace = cmp.Or(j.Namespace, job.DefaultNamespace)
	e.Target = "/v1/jobs/" + j.ID.String()
	e.Result = job.AuditOK
	e.Subject = fact.AuditExecution.Text(j.AuditSubject(), e.Subject, j.Requires)
	if j.State == job.Failed && j.Error != nil && j.Error.Kind == access.CodeDenied {
		e.Result = job.AuditDenied
	}
	if client := a.AuditClient; client != nil && client.Identity == e.Identity {
		e.TokenID = client.TokenID
		e.Address = client.Address
	}
	if len(j.Secrets) > 0 {
		e.Action = "useSecrets"
		e.Detail = strings.Join(j.Secrets, " ")
		a.append(e)
	}
	if access.IsAuditedType(j.Type) {
		e.Action = action
		e.Detail = j.AuditSubject()
		a.append(e)
	}
}

// Prune deletes expired entries. While more than limit entries remain, it then deletes the oldest
// entries of the largest stream. A stream holds one identity's entries in one category, so a client
// that floods the log evicts its own entries.
func (a *AuditLog) Prune(limit int64) {
	a.expire()
	for a.accessState().AuditEntries > limit {
		var largest model.Key
		var count int64
		a.streams.Each(func(name model.Key, s *model.AuditStream) {
			if s.Count > count || s.Count == count && name < largest {
				largest = name
				count = s.Count
			}
		})
		if count == 0 {
			break
		}
		state, n := a.accessState(), min(1+count/16, maxAuditDeletions)
		state.AuditEvictions += n
		a.setAccessState(state)
		for range n {
			a.deleteOldest(largest)
		}
	}
}

func (a *AuditLog) expire() {
	if last := a.accessState().AuditExpiredAt; last <= a.Now && a.Now < last.Add(auditExpiryInterval) {
		return
	}
	cutoff := a.Now.Add(-job.AuditRetention)
	names := entry.KeysWhere(a.streams, func(s *model.AuditStream) bool { return s.FirstTime < cutoff })
	for budget := maxAuditDeletions; len(names) > 0; budget-- {
		if budget == 0 {
			return // continue after the next audit entry
		}
		rest := a.deleteOldest(names[0])
		if rest.Count == 0 || rest.FirstTime >= cutoff {
			names = names[1:]
		}
	}
	state := a.accessState()
	state.AuditExpiredAt = a.Now
	a.setAccessState(state)
}

// deleteOldest deletes the oldest entry of an existing stream, and returns the rest of the stream.
func (a *AuditLog) deleteOldest(name model.Key) *model.AuditStream {
	old := a.streams.Row(name)
	a.rows.Remove(auditKey(name, old.First))
	state := a.accessState()
	state.AuditEntries--
	a.setAccessState(state)

	rest := &model.AuditStream{First: old.First + 1, Count: old.Count - 1}
	if rest.Count <= 0 {
		a.streams.Remove(name)
		return new(model.AuditStream)
	}
	first := entry.Load(a.rows.Get, auditKey(name, rest.First))
	if first != nil {
		rest.FirstTime = first.Time
	}
	a.streams.Put(name, rest)
	return rest
}
