package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// entryContext is the only state that all components share. It describes the current log entry and
// command, and gives no write access to any table.
type entryContext struct {
	index uint64
	// leaderClock is the time on the leader's clock when it proposed the entry. Delays are added to
	// this time, because the leader's timers use the same clock.
	//
	// The "now" field is the timestamp to record in rows and events. See EntryTime.
	leaderClock, now job.Time
	// actor and namespace are copied from the current command. An empty actor means that the actor
	// is unknown. An empty namespace means the default namespace.
	actor, namespace string
	auditClient      *model.AuditEntry // the current item's Audit field

	*schemaVersions
	settings *model.Settings // derived from the settings row
	catalog  catalog
	lastID   *job.ID // the counter from which all IDs are issued

	// The entry's effects outside the tables, which Machine.Apply passes on.
	events             eventBuffer
	accessChanged      bool     // the entry changed an identity or revoked a token
	revokedWatchTokens []string // IDs
	loggedJobs         []job.ID
	verifyRequested    bool // the entry contains a VerifyState command
}

// catalog has the lookups that the rules of most resources need. tables.Set implements it.
type catalog interface {
	HasNamespace(name string) bool
	InDeletedNamespace(namespace string, id job.ID) bool
	Identity(name string) *model.Identity
	Token(id string) *model.Token
	JobTypeByKey(model.Key) *model.Type
	Quota(namespace string) *model.Quota
}

// lookup gives a component read-only access to another component's rows. It returns nil for a row
// that does not exist.
type lookup[V any] = func(model.Key) *V

func (a *entryContext) issueID() job.ID {
	*a.lastID++
	return *a.lastID
}

// MaxClockLag covers the differences between the clocks of successive leaders. A clock that is
// further behind the previous entry has been set back.
const MaxClockLag = 5 * job.Second

// EntryTime returns the timestamp of an entry. Timestamps decrease only if the clock was set back.
func EntryTime(leaderClock, previous job.Time) job.Time {
	if previous.Sub(leaderClock) > MaxClockLag {
		return leaderClock
	}
	return max(leaderClock, previous)
}

// namespacedKey returns the key for name in the current command's namespace.
func (a *entryContext) namespacedKey(name string) model.Key { return model.KeyOf(a.namespace, name) }

// principalNamed returns the current roles of an identity.
func (a *entryContext) principalNamed(name string) access.Principal {
	return access.Resolve(a.catalog, name)
}

// operatesNamespace reports whether p may act on everything in the command's namespace.
func (a *entryContext) operatesNamespace(p access.Principal) bool {
	return p.Can(access.Operate, access.Target{Namespace: a.namespace})
}

// typeDefaults returns the defaults of a job type, or nil if it has none.
func (a *entryContext) typeDefaults(namespace, jobType string) *job.Defaults {
	if row := a.catalog.JobTypeByKey(model.KeyOf(namespace, jobType)); row != nil {
		return row.Defaults
	}
	return nil
}

// predatesNamespace reports whether the namespace of a run or batch has been deleted and created again.
// Such a row must emit no events, because the users of the new namespace would receive them.
func (a *entryContext) predatesNamespace(namespace string, id job.ID) bool {
	return a.catalog.HasNamespace(namespace) && a.catalog.InDeletedNamespace(namespace, id)
}

// newPause returns a pause by the actor. If it replaces another pause, it keeps that pause's start time.
func (a *entryContext) newPause(old *job.Pause, reason string, until job.Time) *job.Pause {
	p := &job.Pause{At: a.now, By: a.actor, Reason: reason, Until: until}
	if old != nil {
		p.At = old.At
	}
	return p
}

// isStaleResume reports whether a command was meant to end the timed pause that expires at "until",
// but that pause has since been replaced or removed. For an operator's command, until is zero.
func isStaleResume(until, pausedUntil job.Time) bool { return until != 0 && until != pausedUntil }

// emitCustomEvent adds a client's custom event to the feed. It rejects built-in types, because the
// leader's services rely on built-in events to describe real changes.
func (a *entryContext) emitCustomEvent(c *command.EmitEvent, r *command.Result) *job.Error {
	if t := job.EventType(c.Event.Type); !t.IsCustom() {
		return job.Errorf(job.Invalid, "invalid_value", "%s is a built-in event type, which only Orrery can emit", t)
	}
	r.EventPosition = a.events.nextID().N
	a.events.emitCustom(a.namespace, &c.Event, 0)
	return nil
}

// nextRev returns the next revision for the job or operation with the given ID. This is normally
// rev+1.
//
// A restore moves revisions backward. For example, a client may have seen revision 7 of a job that
// the backup holds at revision 5. To avoid issuing revisions 6 and 7 again, nextRev returns at
// least RestoreIndex for a row that was created before the last restore.
func (a *entryContext) nextRev(id job.ID, rev uint64) uint64 {
	if base := a.settings.RestoreIndex; uint64(id) <= base { //nolint:gosec // IDs are positive
		return max(rev+1, base)
	}
	return rev + 1
}
