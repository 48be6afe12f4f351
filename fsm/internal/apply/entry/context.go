package entry

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// Context is the only state that all components share. It describes the current log entry and
// command, and gives no write access to any table.
type Context struct {
	Index uint64
	// LeaderClock is the time on the leader's clock when it proposed the entry. Delays are added to
	// this time, because the leader's timers use the same clock.
	//
	// Now is the timestamp to record in rows and events. See Time.
	LeaderClock, Now job.Time
	// Actor and Namespace are copied from the current command. An empty actor means that the actor
	// is unknown. An empty namespace means the default namespace.
	Actor, Namespace string
	AuditClient      *model.AuditEntry // the current item's Audit field

	*SchemaVersions
	Settings *model.Settings // derived from the settings row
	Catalog  catalog
	LastID   *job.ID // the counter from which all IDs are issued

	// The entry's effects outside the tables, which Machine.Apply passes on.
	Events             eventBuffer
	AccessChanged      bool     // the entry changed an identity or revoked a token
	RevokedWatchTokens []string // IDs
	LoggedJobs         []job.ID
	VerifyRequested    bool // the entry contains a VerifyState command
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

// Lookup gives a component read-only access to another component's rows. It returns nil for a row
// that does not exist.
type Lookup[V any] = func(model.Key) *V

// IssueID returns the next unused ID.
func (a *Context) IssueID() job.ID {
	*a.LastID++
	return *a.LastID
}

// MaxClockLag covers the differences between the clocks of successive leaders. A clock that is
// further behind the previous entry has been set back.
const MaxClockLag = 5 * job.Second

// Time returns the timestamp of an entry, given the timestamp of the previous one. If the leader's clock is at
// most MaxClockLag behind, the previous timestamp is reused, so that time does not run backward. If it is further
// behind, the clock was set back, and the timestamp follows it.
func Time(leaderClock, previous job.Time) job.Time {
	if previous.Sub(leaderClock) > MaxClockLag {
		return leaderClock
	}
	return max(leaderClock, previous)
}

// NamespacedKey returns the key for name in the current command's namespace.
func (a *Context) NamespacedKey(name string) model.Key { return model.KeyOf(a.Namespace, name) }

// PrincipalNamed returns the current roles of an identity.
func (a *Context) PrincipalNamed(name string) access.Principal {
	return access.Resolve(a.Catalog, name).WithCodedErrors()
}

// OperatesNamespace reports whether p may act on everything in the command's namespace.
func (a *Context) OperatesNamespace(p access.Principal) bool {
	return p.Can(access.Operate, access.Target{Namespace: a.Namespace})
}

// TypeDefaults returns the defaults of a job type, or nil if it has none.
func (a *Context) TypeDefaults(namespace, jobType string) *job.Defaults {
	if row := a.Catalog.JobTypeByKey(model.KeyOf(namespace, jobType)); row != nil {
		return row.Defaults
	}
	return nil
}

// PredatesNamespace reports whether the namespace of a run or batch has been deleted and created again.
// Such a row must emit no events, because the users of the new namespace would receive them.
func (a *Context) PredatesNamespace(namespace string, id job.ID) bool {
	return a.Catalog.HasNamespace(namespace) && a.Catalog.InDeletedNamespace(namespace, id)
}

// NewPause returns a pause by the actor. If it replaces another pause, it keeps that pause's start time.
func (a *Context) NewPause(old *job.Pause, reason string, until job.Time) *job.Pause {
	p := &job.Pause{At: a.Now, By: a.Actor, Reason: reason, Until: until}
	if old != nil {
		p.At = old.At
	}
	return p
}

// ShortensPause reports whether a new pause would expire before the one that is in effect. Such a pause
// must not replace it, or its expiry would lift someone else's pause. A zero time means no expiry.
func (a *Context) ShortensPause(until, pausedUntil job.Time) bool {
	return a.SchemaVersion >= gate.LongestPause && until != 0 && (pausedUntil == 0 || until < pausedUntil)
}

// IsStaleResume reports whether a command was meant to end the timed pause that expires at "until",
// but that pause has since been replaced or removed. For an operator's command, until is zero.
func IsStaleResume(until, pausedUntil job.Time) bool { return until != 0 && until != pausedUntil }

// EmitCustomEvent adds a client's custom event to the feed. It rejects built-in types, because the
// leader's services rely on built-in events to describe real changes.
func (a *Context) EmitCustomEvent(c *command.EmitEvent, r *command.Result) *job.Error {
	if t := job.EventType(c.Event.Type); !t.IsCustom() {
		return fact.BuiltInEventType.Reject(t)
	}
	r.EventPosition = a.Events.nextID().N
	a.Events.EmitCustom(a.Namespace, &c.Event, 0)
	return nil
}

// NextRev returns the next revision for the job or operation with the given ID. This is normally
// rev+1.
//
// A restore moves revisions backward. For example, a client may have seen revision 7 of a job that
// the backup holds at revision 5. To avoid issuing revisions 6 and 7 again, NextRev returns at
// least RestoreIndex for a row that was created before the last restore.
func (a *Context) NextRev(id job.ID, rev uint64) uint64 {
	// IDs and log indexes both continue from RestoreIndex after a restore, so a lower ID is an older row.
	if base := a.Settings.RestoreIndex; uint64(id) <= base {
		return max(rev+1, base)
	}
	return rev + 1
}

// SetPosition sets the entry's log index and times, given the timestamp of the previous entry.
func (a *Context) SetPosition(index uint64, leaderClock, previous job.Time) {
	a.Index = index
	a.LeaderClock = leaderClock
	a.Now = Time(leaderClock, previous)
	a.Events.logIndex = index
	a.Events.now = a.Now
}

// ClearEffects discards the entry's effects outside the tables, and keeps the buffers.
func (a *Context) ClearEffects() {
	clear(a.Events.Events)
	a.Events = eventBuffer{Events: a.Events.Events[:0]}
	a.AccessChanged = false
	a.VerifyRequested = false
	a.RevokedWatchTokens = nil
	a.LoggedJobs = a.LoggedJobs[:0]
}
