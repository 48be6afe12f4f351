package backend

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// auditTimeout limits how long a request waits for an audit entry that has no command of its own.
	auditTimeout = time.Second
	// auditWindow is the period of the limits on denials and repeated calls.
	auditWindow = time.Minute
	// maxDenialsPerWindow applies to each identity on each node. Anonymous clients share one limit.
	maxDenialsPerWindow = 10
	// maxWindowKeys limits the memory of a windowCounter.
	maxWindowKeys = 4096
)

// attachAudit sets an item's audit entry, so that the entry is committed atomically with the command. An
// audited request gets a complete entry. Any other request gets an entry only if it submits an audited
// job, and that entry only identifies the client.
func attachAudit(x *rest.Exchange, item *command.Item) {
	switch {
	case x.IsAudited():
		item.Audit = x.NewAuditEntry()
		x.Audit.Recorded = true
		if x.Route == nil { // only signing in and out have no route
			describeSessionCommand(item)
		}
	case submitsAuditedJob(item.Command):
		e := x.NewAuditEntry()
		item.Audit = &model.AuditEntry{Identity: e.Identity, TokenID: e.TokenID, Address: e.Address}
	}
}

// describeSessionCommand corrects the audit entry of a command that a sign-in or sign-out proposes. A
// sign-in can also revoke the session that it replaces, or delete an identity that has lost its roles.
func describeSessionCommand(item *command.Item) {
	switch c := item.Command.(type) {
	case *command.CreateToken: // the client has no identity until the session exists
		item.Audit.Identity = c.Token.Identity
		item.Audit.TokenID = ""
	case *command.RevokeToken:
		item.Audit.Action = "signOut"
		item.Audit.TokenID = c.ID
	case *command.DeleteIdentity:
		item.Audit.Action = "deleteIdentity"
		item.Audit.TokenID = ""
	}
}

func submitsAuditedJob(c command.Command) bool {
	var jobs []command.Submit
	switch c := c.(type) {
	case *command.Submit:
		return access.IsAuditedJob(&c.Spec)
	case *command.SubmitAll:
		jobs = c.Jobs
	case *command.CreateBatch:
		jobs = c.Jobs
	}
	return slices.ContainsFunc(jobs, func(s command.Submit) bool { return access.IsAuditedJob(&s.Spec) })
}

// RecordAudit commits the entry of an action that has no command, even if ctx is cancelled. If the
// cluster cannot commit the entry, RecordAudit writes it to this node's log instead. Operators can
// therefore still use calls and cluster administration to repair a cluster.
func (b *Backend) RecordAudit(ctx context.Context, e *model.AuditEntry) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), auditTimeout)
	defer cancel()

	results, err := b.Node.Propose(ctx, command.Item{Command: &command.RecordAudit{Entry: *e}})
	if err == nil {
		err = results[0].Error()
	}
	if err != nil {
		b.log.WarnContext(ctx, "an audit entry may be missing from the audit log", auditAttr(e), obs.Err(err))
	}
}

func auditAttr(e *model.AuditEntry) slog.Attr {
	return slog.Group("audit",
		"identity", e.Identity, "requested_by", e.RequestedBy, "token_id", e.TokenID, "address", e.Address,
		"namespace", e.Namespace, "action", e.Action, "target", e.Target, "subject", e.Subject,
		"result", e.Result, "detail", e.Detail, "changes", e.Changes)
}

// RecordDenial records a denied request, unless its identity has reached maxDenialsPerWindow.
func (b *Backend) RecordDenial(ctx context.Context, entry *model.AuditEntry, code string) {
	count := b.denials.add(entry.Identity)
	isUntracked := count == 0 // too many other identities were denied in this window
	if isUntracked || count > maxDenialsPerWindow {
		return
	}

	entry.Category = job.AuditDenial
	entry.Result = job.AuditDenied
	entry.Detail = code
	if count == maxDenialsPerWindow {
		entry.Detail += "; further denials are omitted for up to a minute"
	}
	b.RecordAudit(ctx, entry)
}

// RecordRemoteCommand records a call or message before it is sent. If mayOmitRepeats is set, it
// records identical entries only once in each auditWindow.
func (b *Backend) RecordRemoteCommand(ctx context.Context, e *model.AuditEntry, mayOmitRepeats bool) {
	e.Category = job.AuditExecution
	e.Result = job.AuditStarted
	e.Detail = rest.AuditText(e.Detail)

	key := remoteCommandKey{e.Identity, strings.Join(e.RequestedBy, " "), e.TokenID, e.Address, e.Namespace, e.Target, e.Detail}
	if mayOmitRepeats && b.remoteCommands.add(key) > 1 {
		return
	}
	b.RecordAudit(ctx, e)
}

// remoteCommandKey identifies repeated calls and messages. It omits the subject, which differs for each run.
type remoteCommandKey struct{ identity, requestedBy, tokenID, address, namespace, target, detail string }

// windowCounter counts the occurrences of keys in fixed windows of length auditWindow.
type windowCounter[K comparable] struct {
	mu     sync.Mutex
	start  time.Time
	counts map[K]int
}

// add counts a key and returns its count in the current window. It returns 0 for a new key if the
// window already has maxWindowKeys keys.
func (w *windowCounter[K]) add(key K) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.counts == nil || time.Since(w.start) >= auditWindow {
		w.start = time.Now()
		w.counts = map[K]int{}
	}
	if w.counts[key] > 0 || len(w.counts) < maxWindowKeys {
		w.counts[key]++
	}
	return w.counts[key]
}
