package fsm

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

const (
	// auditExpiryInterval is the minimum time between two searches for expired audit entries.
	auditExpiryInterval = job.Hour
	// maxAuditDeletions is the maximum number of audit entries deleted per scan of the streams.
	maxAuditDeletions = 128
)

// appendAudit adds an entry to the audit log.
func (a *entryApplier) appendAudit(e model.AuditEntry) {
	state := a.tables.AccessState()
	state.LastAuditID++
	state.AuditEntries++
	a.tables.SetAccessState(state)

	e.ID, e.Time, e.Detail = state.LastAuditID, a.now, textutil.Truncate(e.Detail, job.MaxAuditTextBytes)
	e.Subject = textutil.Truncate(e.Subject, job.MaxAuditTextBytes)
	owner := e.Identity
	if len(e.RequestedBy) > 0 {
		owner = e.RequestedBy[0] // so that a workflow's users cannot evict each other's entries
	}
	name, stream := model.Key(e.Category+"/"+owner), model.AuditStream{FirstTime: a.now}
	if old := a.tables.AuditStreams.Row(name); old != nil {
		stream = *old
	}
	a.tables.Audit.Put(auditKey(name, stream.First+stream.Count), &e)
	stream.Count++
	a.tables.AuditStreams.Put(name, &stream)
	a.auditGrew = true
}

func auditKey(stream model.Key, seq int64) model.Key {
	return model.Key(fmt.Sprintf("%s/%012x", stream, seq))
}

func (a *entryApplier) recordAudit(c *command.RecordAudit) *job.Error {
	a.appendAudit(c.Entry)
	return nil
}

// auditItem records an item's audit entry, if it has one, with the result of its command.
func (a *entryApplier) auditItem(it *command.Item, subject string, r *command.Result) {
	if it.Audit == nil || it.Audit.Action == "" {
		return
	}
	if r.Err != nil && r.Err.Code == access.CodeDenied {
		return // the node that serves the request records the denial, subject to its rate limit
	}
	e := *it.Audit
	e.Subject, e.Result, e.Detail = subject, job.AuditOK, auditDetail(it.Command, r)
	if r.Err != nil {
		e.Result, e.Detail = job.AuditFailed, r.Err.Code // the message could quote the request
	}
	if _, isToken := it.Command.(*command.CreateToken); isToken {
		e.Category = job.AuditAdmin
	}
	a.appendAudit(e)
}

// auditNewJob records a new job. If the job executes a workflow step, run is the step's run.
func (a *entryApplier) auditNewJob(j *model.Job, run *model.Run) {
	if !access.IsAuditedJob(j.Spec) {
		return
	}
	e := model.AuditEntry{Identity: j.CreatedBy}
	if run != nil && j.RunStep != nil {
		e = run.StepAuditEntry(j.RunStep.Step)
	}
	a.auditJob("createPrivilegedJob", j, e)
}

// auditScheduledJob records a new job of s. See startScheduledRun for requestedBy.
func (a *entryApplier) auditScheduledJob(j *model.Job, s *model.Schedule, requestedBy string) {
	e := model.AuditEntry{Identity: j.CreatedBy, Subject: "schedule " + s.Name}
	e.AddRequesters(requestedBy, s.UpdatedBy)
	a.auditJob("createPrivilegedJob", j, e)
}

// auditChangedJob records that an identity changed j's payload or queue.
func (a *entryApplier) auditChangedJob(j *model.Job, identity string) {
	a.auditJob("changePrivilegedJob", j, model.AuditEntry{Identity: identity})
}

// auditRetriedJob records that the actor retried or redrove j.
func (a *entryApplier) auditRetriedJob(j *model.Job) {
	a.auditJob("retryPrivilegedJob", j, model.AuditEntry{Identity: a.actor})
}

// auditJob appends one entry if j uses secrets, and one with the given action if j has a privileged type.
// The entries take their identities from e, whose Subject is the job's origin, if any. The result is
// "denied" if j is a callback that failed its permission check.
func (a *entryApplier) auditJob(action string, j *model.Job, e model.AuditEntry) {
	if !access.IsAuditedJob(j.Spec) {
		return
	}
	e.Category, e.Namespace = job.AuditExecution, cmp.Or(j.Namespace, job.DefaultNamespace)
	e.Target, e.Result = "/v1/jobs/"+j.ID.String(), job.AuditOK
	e.Subject = j.AuditSubject() + clause(", for ", e.Subject) + clause(", on agents ", j.Requires)
	if j.State == job.Failed && j.Error != nil && j.Error.Kind == access.CodeDenied {
		e.Result = job.AuditDenied
	}
	if client := a.auditClient; client != nil && client.Identity == e.Identity {
		e.TokenID, e.Address = client.TokenID, client.Address
	}
	if len(j.Secrets) > 0 {
		e.Action, e.Detail = "useSecrets", strings.Join(j.Secrets, " ")
		a.appendAudit(e)
	}
	if access.IsAuditedType(j.Type) {
		e.Action, e.Detail = action, j.AuditSubject()
		a.appendAudit(e)
	}
}

// pruneAudit deletes expired entries. While more than limit entries remain, it then deletes the oldest
// entries of the largest stream. A stream holds one identity's entries in one category, so a client
// that floods the log evicts its own entries.
func (a *entryApplier) pruneAudit(limit int64) {
	a.expireAudit()
	for a.tables.AccessState().AuditEntries > limit {
		var largest model.Key
		var count int64
		a.tables.AuditStreams.Each(func(name model.Key, s *model.AuditStream) {
			if s.Count > count || s.Count == count && name < largest {
				largest, count = name, s.Count
			}
		})
		if count == 0 {
			break
		}
		state, n := a.tables.AccessState(), min(1+count/16, maxAuditDeletions)
		state.AuditEvictions += n
		a.tables.SetAccessState(state)
		for range n {
			a.deleteOldestAudit(largest)
		}
	}
}

func (a *entryApplier) expireAudit() {
	if last := a.tables.AccessState().AuditExpiredAt; last <= a.now && a.now < last.Add(auditExpiryInterval) {
		return
	}
	cutoff := a.now.Add(-job.AuditRetention)
	names := keysWhere(a.tables.AuditStreams, func(s *model.AuditStream) bool { return s.FirstTime < cutoff })
	for budget := maxAuditDeletions; len(names) > 0; budget-- {
		if budget == 0 {
			return // continue after the next audit entry
		}
		rest := a.deleteOldestAudit(names[0])
		if rest.Count == 0 || rest.FirstTime >= cutoff {
			names = names[1:]
		}
	}
	state := a.tables.AccessState()
	state.AuditExpiredAt = a.now
	a.tables.SetAccessState(state)
}

// deleteOldestAudit deletes the oldest entry of an existing stream, and returns the rest of the stream.
func (a *entryApplier) deleteOldestAudit(name model.Key) *model.AuditStream {
	old := a.tables.AuditStreams.Row(name)
	a.tables.Audit.Remove(auditKey(name, old.First))
	state := a.tables.AccessState()
	state.AuditEntries--
	a.tables.SetAccessState(state)

	rest := &model.AuditStream{First: old.First + 1, Count: old.Count - 1}
	if rest.Count <= 0 {
		a.tables.AuditStreams.Remove(name)
		return new(model.AuditStream)
	}
	first := load(a.tables.Audit.Get, auditKey(name, rest.First))
	if first != nil {
		rest.FirstTime = first.Time
	}
	a.tables.AuditStreams.Put(name, rest)
	return rest
}
