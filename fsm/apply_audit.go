package fsm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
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
	name, stream := model.Key(e.Category+"/"+e.Identity), model.AuditStream{FirstTime: a.now}
	if old, _ := a.tables.AuditStreams.Peek(name); old != nil {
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

func (a *entryApplier) recordAudit(c *command.RecordAudit) error {
	a.appendAudit(c.Entry)
	return nil
}

// auditItem records an item's audit entry, if it has one, with the result of its command.
func (a *entryApplier) auditItem(it *command.Item, r *command.Result) {
	if it.Audit == nil || it.Audit.Action == "" {
		return
	}
	if r.Err != nil && r.Err.Code == access.CodeDenied {
		return // the node that serves the request records the denial, subject to its rate limit
	}
	e := *it.Audit
	e.Result, e.Detail = job.AuditOK, auditDetail(it.Command, r)
	if r.Err != nil {
		e.Result, e.Detail = job.AuditFailed, r.Err.Code // the message could quote the request
	}
	if _, isToken := it.Command.(*command.CreateToken); isToken {
		e.Category = job.AuditAdmin
	}
	a.appendAudit(e)
}

// auditDetail returns the Detail field for a successful command. It holds information that is not in
// the request's URL, such as the granted roles or a new token's ID.
func auditDetail(c command.Command, r *command.Result) string {
	switch c := c.(type) {
	case *command.SetIdentity:
		roles := make([]string, len(c.Roles))
		for i := range c.Roles {
			b := &c.Roles[i]
			roles[i] = b.Role + " in " + b.Namespace
			if narrowedTo := slices.Concat(b.Queues, b.Types, b.Workflows); len(narrowedTo) > 0 {
				roles[i] += " (" + strings.Join(narrowedTo, " ") + ")"
			}
			if len(b.Secrets) > 0 {
				roles[i] += " with secrets " + strings.Join(b.Secrets, " ")
			}
		}
		return "roles: " + cmp.Or(strings.Join(roles, ", "), "none")
	case *command.SetResourceOwner:
		return fmt.Sprintf("%s=%s set=%s", c.ResourceKind, c.Name, c.Set)
	case *command.SetQuotas:
		l := &c.Limits
		return strings.ReplaceAll(fmt.Sprintf("pending_jobs=%d unfinished_runs=%d submissions_per_minute=%d stored_bytes=%d resident_bytes=%d agents=%d streams=%d",
			l.PendingJobs, l.UnfinishedRuns, l.SubmissionsPerMinute, l.StoredBytes, l.ResidentBytes, l.Agents, l.Streams), "=0", "=none")
	case *command.SetAlert:
		return fmt.Sprintf("channel=%s run_as=%s all_namespaces=%t", c.Spec.Channel, c.Spec.RunAs, c.Spec.AllNamespaces)
	case *command.CreateJoinToken:
		return "join token " + c.Token.ID
	case *command.EnrollAgent:
		return "key " + model.TokenID(c.KeyHash) + " with join token " + model.TokenID(c.JoinTokenHash)
	case *command.CreateToken:
		return c.Token.Kind + " token " + c.Token.ID + " for " + c.Token.Identity
	}
	text := c.Kind().String()
	if id := cmp.Or(r.Job, r.Run); id != 0 {
		text += fmt.Sprintf(", ID %d", id)
	}
	if r.AffectedCount > 0 {
		text += fmt.Sprintf(", %d affected", r.AffectedCount)
	}
	return text
}

// auditNewJob records a new job in the audit log if it has a privileged type or uses secrets. This
// includes the jobs of schedules, workflows and callbacks.
func (a *entryApplier) auditNewJob(j *model.Job) {
	a.auditSubmission("createPrivilegedJob", j, j.CreatedBy)
}

// auditMergedJob is like auditNewJob, for a submission that replaced j or added a payload to it.
func (a *entryApplier) auditMergedJob(j *model.Job, submitter string) {
	a.auditSubmission("changePrivilegedJob", j, submitter)
}

func (a *entryApplier) auditSubmission(action string, j *model.Job, identity string) {
	a.auditSecretUse(j, identity)
	if access.IsAuditedType(j.Type) {
		a.auditJob(action, j, identity, "type "+j.Type+" in queue "+j.Queue)
	}
}

// auditSecretUse records the secrets of a job that the identity has submitted, changed or retried.
func (a *entryApplier) auditSecretUse(j *model.Job, identity string) {
	if len(j.Secrets) > 0 {
		a.auditJob("useSecrets", j, identity, strings.Join(j.Secrets, " "))
	}
}

// auditJob appends an audit entry about j. The result is "denied" if j is a callback that failed its
// permission check.
func (a *entryApplier) auditJob(action string, j *model.Job, identity, detail string) {
	e := model.AuditEntry{
		Category: job.AuditExecution, Identity: identity, Namespace: cmp.Or(j.Namespace, job.DefaultNamespace),
		Action: action, Target: "/v1/jobs/" + j.ID.String(), Result: job.AuditOK, Detail: detail,
	}
	if j.State == job.Failed && j.Error != nil && j.Error.Kind == access.CodeDenied {
		e.Result = job.AuditDenied
	}
	if client := a.auditClient; client != nil && client.Identity == identity {
		e.TokenID, e.Address = client.TokenID, client.Address
	}
	a.appendAudit(e)
}

// pruneAudit deletes expired entries. While more than limit entries remain, it then deletes the oldest
// entries of the largest stream. A stream holds one identity's entries in one category, so a client
// that floods the log evicts its own entries.
func (a *entryApplier) pruneAudit(limit int64) error {
	if err := a.expireAudit(); err != nil {
		return err
	}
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
		for range min(1+count/16, maxAuditDeletions) {
			if _, err := a.deleteOldestAudit(largest); err != nil {
				return err
			}
		}
	}
	return nil
}

func (a *entryApplier) expireAudit() error {
	if last := a.tables.AccessState().AuditExpiredAt; last <= a.now && a.now < last.Add(auditExpiryInterval) {
		return nil
	}
	cutoff := a.now.Add(-job.AuditRetention)
	var names []model.Key
	a.tables.AuditStreams.Each(func(name model.Key, s *model.AuditStream) {
		if s.FirstTime < cutoff {
			names = append(names, name)
		}
	})
	slices.Sort(names)
	for budget := maxAuditDeletions; len(names) > 0; budget-- {
		if budget == 0 {
			return nil // continue after the next audit entry
		}
		rest, err := a.deleteOldestAudit(names[0])
		if err != nil {
			return err
		}
		if rest.Count == 0 || rest.FirstTime >= cutoff {
			names = names[1:]
		}
	}
	state := a.tables.AccessState()
	state.AuditExpiredAt = a.now
	a.tables.SetAccessState(state)
	return nil
}

// deleteOldestAudit deletes the oldest entry of an existing stream, and returns the rest of the stream.
func (a *entryApplier) deleteOldestAudit(name model.Key) (*model.AuditStream, error) {
	old, _ := a.tables.AuditStreams.Peek(name)
	a.tables.Audit.Remove(auditKey(name, old.First))
	state := a.tables.AccessState()
	state.AuditEntries--
	a.tables.SetAccessState(state)

	rest := &model.AuditStream{First: old.First + 1, Count: old.Count - 1}
	if rest.Count <= 0 {
		a.tables.AuditStreams.Remove(name)
		return new(model.AuditStream), nil
	}
	first, err := a.tables.Audit.Get(context.Background(), auditKey(name, rest.First))
	if first != nil {
		rest.FirstTime = first.Time
	}
	a.tables.AuditStreams.Put(name, rest)
	return rest, err
}
