package store

import (
	"cmp"
	"fmt"
	"slices"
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
	describer      *AuditDescriber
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

// accessStreams is the name prefix of the streams that record changes to identities and new API tokens.
// Their entries are not counted or evicted, because an administrator could otherwise erase the record of
// a grant by flooding the log. The exemption is safe because nobody else can make these changes at will.
const accessStreams = "access"

func isEvictable(stream model.Key) bool { return !strings.HasPrefix(string(stream), accessStreams+"/") }

// append adds an entry to the audit log.
func (a *AuditLog) append(e model.AuditEntry) { a.appendTo(e.Category, e) }

// appendTo adds an entry to its owner's stream with the given prefix. Changes that do not fit in one
// entry continue in further entries, whose Continues field is the ID of the first.
func (a *AuditLog) appendTo(prefix string, e model.AuditEntry) {
	owner := e.Identity
	if len(e.RequestedBy) > 0 {
		// A workflow acts as one identity for all of its users. Charge the entry to the user instead, so
		// that users cannot evict each other's entries.
		owner = e.RequestedBy[0]
	}
	for _, part := range splitChanges(e.Changes) {
		e.Changes = part
		a.store(model.Key(prefix+"/"+owner), e)
		e.Continues = cmp.Or(e.Continues, a.accessState().LastAuditID)
	}
}

func (a *AuditLog) store(name model.Key, auditEntry model.AuditEntry) {
	state := a.accessState()
	state.LastAuditID++
	if isEvictable(name) {
		state.AuditEntries++
	}
	a.setAccessState(state)

	auditEntry.ID = state.LastAuditID
	auditEntry.Time = a.Now
	auditEntry.Detail = fact.Truncate(auditEntry.Detail, job.MaxAuditTextBytes)
	auditEntry.Subject = fact.Truncate(auditEntry.Subject, job.MaxAuditTextBytes)

	stream := model.AuditStream{FirstTime: a.Now}
	if old := a.streams.Row(name); old != nil {
		stream = *old
	}
	a.rows.Put(auditKey(name, stream.First+stream.Count), &auditEntry)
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
func (a *AuditLog) RecordItem(item *command.Item, draft *AuditDraft, result *command.Result) {
	if draft == nil {
		return
	}
	if result.Err != nil && result.Err.Code == access.CodeDenied {
		return // the node that serves the request records the denial, subject to its rate limit
	}

	auditEntry := *item.Audit
	auditEntry.Subject = draft.subject
	if _, isToken := item.Command.(*command.CreateToken); isToken {
		auditEntry.Category = job.AuditAdmin
	}
	if result.Err != nil {
		auditEntry.Result = job.AuditFailed
		auditEntry.Detail = result.Err.Code // the message could quote the request
		a.append(auditEntry)
		return
	}

	after := a.describer.storedFields(item.Command)
	after.addJobRequest(item.Command)
	after.addFleetRequest(item.Command)
	auditEntry.Result = job.AuditOK
	auditEntry.Detail = auditDetail(item.Command, result)
	auditEntry.Changes = slices.Concat(auditEntry.Changes, after.changesSince(draft.before))

	if len(auditEntry.Changes) > 0 && changesAccess(item.Command) {
		a.appendTo(accessStreams, auditEntry)
	} else {
		a.append(auditEntry)
	}
}

func changesAccess(c command.Command) bool {
	switch c := c.(type) {
	case *command.SetIdentity, *command.DeleteIdentity:
		return true
	case *command.CreateToken:
		return c.Token.Kind != model.TokenKindSession
	}
	return false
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

// RecordScheduledJob records a new job of s. requestedBy is the identity that ran or backfilled the
// schedule manually, or "" for a regular tick.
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
// The entries take their identities from auditEntry, whose Subject is the job's origin, if any. The result is
// "denied" if j is a callback that failed its permission check.
func (a *AuditLog) recordJob(action string, j *model.Job, auditEntry model.AuditEntry) {
	if !access.IsAuditedJob(j.Spec) {
		return
	}

	auditEntry.Category = job.AuditExecution
	auditEntry.Namespace = model.NamespaceName(j.Namespace)
	auditEntry.Target = "/v1/jobs/" + j.ID.String()
	auditEntry.Result = job.AuditOK

	origin := auditEntry.Subject
	auditEntry.Subject = fact.AuditExecution.Text(j.AuditSubject(), origin, j.Requires)
	if len(auditEntry.Subject) > job.MaxAuditTextBytes {
		// The subject will be truncated, so one long name could hide the others. Record each in full as well.
		fields := auditFields{}
		fields.add("request", model.Spec{Type: j.Type, Queue: j.Queue, Requires: j.Requires})
		fields.add("request.origin", origin)
		auditEntry.Changes = fields.changesSince(nil)
	}
	if j.State == job.Failed && j.Error != nil && j.Error.Kind == access.CodeDenied {
		auditEntry.Result = job.AuditDenied
	}

	if client := a.AuditClient; client != nil && client.Identity == auditEntry.Identity {
		auditEntry.TokenID = client.TokenID
		auditEntry.Address = client.Address
	}

	if len(j.Secrets) > 0 {
		use := auditEntry
		use.Action = "useSecrets"
		use.Changes = append([]model.FieldChange{model.AuditArgument("secrets", j.Secrets...)}, auditEntry.Changes...)
		a.append(use)
	}
	if access.IsAuditedType(j.Type) {
		auditEntry.Action = action
		auditEntry.Detail = j.AuditSubject()
		a.append(auditEntry)
	}
}

// Prune deletes expired entries. While more than limit entries remain, it then deletes the oldest
// entries of the largest stream. A stream holds one identity's entries in one category, so a client
// that floods the log evicts its own entries.
func (a *AuditLog) Prune(limit int64) {
	a.expire()
	for a.accessState().AuditEntries > limit {
		largest, count := a.largestEvictableStream()
		if count == 0 {
			break
		}

		// Finding the largest stream visits all of them, so evict about a sixteenth of it at once.
		evictions := min(1+count/16, maxAuditDeletions)
		state := a.accessState()
		state.AuditEvictions += evictions
		a.setAccessState(state)
		for range evictions {
			a.deleteOldest(largest)
		}
	}
}

// largestEvictableStream breaks ties by name, so that every replica chooses the same stream.
func (a *AuditLog) largestEvictableStream() (largest model.Key, count int64) {
	a.streams.Each(func(name model.Key, s *model.AuditStream) {
		isLarger := s.Count > count || s.Count == count && name < largest
		if isEvictable(name) && isLarger {
			largest = name
			count = s.Count
		}
	})
	return largest, count
}

// expire deletes the entries that are older than job.AuditRetention. It searches for them once per
// auditExpiryInterval, or sooner if the clock was set back or the previous search left some behind.
func (a *AuditLog) expire() {
	lastSearch := a.accessState().AuditExpiredAt
	if lastSearch <= a.Now && a.Now < lastSearch.Add(auditExpiryInterval) {
		return
	}

	cutoff := a.Now.Add(-job.AuditRetention)
	names := entry.KeysWhere(a.streams, func(s *model.AuditStream) bool { return s.FirstTime < cutoff })
	for budget := maxAuditDeletions; len(names) > 0; budget-- {
		if budget == 0 {
			return // AuditExpiredAt is unchanged, so the next call continues the work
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
	if isEvictable(name) {
		state := a.accessState()
		state.AuditEntries--
		a.setAccessState(state)
	}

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
