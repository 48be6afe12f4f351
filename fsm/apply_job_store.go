package fsm

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// jobStore reads and writes the rows of jobs, and keeps their counters exact. The rules for changing a
// job are in the components that use it.
type jobStore struct {
	*entryContext
	rows        *tables.JobTable
	errorGroups *tables.ErrorGroupTable
	queueRows   *tables.QueueTable
	storedBytes *tables.StoredBytesTable
	typeCounts  *tables.TypeCountTable

	history  *historyRecorder
	failures *failureRecorder

	// observers are called in order when a job changes its state. They may modify next, which has not
	// been stored yet.
	observers []func(old, next *model.Job)
}

// find returns a job, or nil if it does not exist.
func (a *jobStore) find(id job.ID) *model.Job {
	return load(a.rows.Get, id)
}

// peek is like find, but never reads from disk. It reports whether the result is known.
func (a *jobStore) peek(id job.ID) (*model.Job, bool) { return a.rows.Peek(id) }

// require returns a job, or a rejection if it does not exist.
func (a *jobStore) require(id job.ID) (*model.Job, *job.Error) {
	j := a.find(id)
	if j == nil {
		return nil, job.ErrJobNotFound
	}
	return j, nil
}

// requireAtRev returns a job in the command's namespace, or a rejection if the job does not
// exist. If rev is nonzero, it also returns a rejection unless the job has that revision.
func (a *jobStore) requireAtRev(id job.ID, rev uint64) (*model.Job, *job.Error) {
	j, err := a.require(id)
	if err == nil && j.Namespace != a.namespace {
		return nil, job.ErrJobNotFound
	}
	if err == nil && rev != 0 && rev != j.Rev {
		err = job.Errorf(job.Conflict, "revision_conflict", "job %d has been modified and is now at revision %d", id, j.Rev).
			WithHint("fetch the job again and retry with its current revision")
	}
	return j, err
}

// requireAttempt returns the job with the given ID. It rejects the command if the job has no active
// attempt with the given fencing token.
func (a *jobStore) requireAttempt(id job.ID, fence job.Fence) (*model.Job, *job.Error) {
	j, err := a.require(id)
	if err == nil && (j.Fence != fence || !j.State.Active()) {
		err = job.ErrStaleFence
	}
	return j, err
}

// requireCallerAttempt returns the running job that issued a command. It rejects the command if the
// given attempt is not the job's active attempt. If at.Fence is zero, any active attempt of the job
// is accepted.
func (a *jobStore) requireCallerAttempt(at *command.AttemptRef) (*model.Job, *job.Error) {
	j, err := a.require(at.Job)
	if err != nil {
		return nil, err
	}
	if j.Namespace != a.namespace {
		return nil, job.ErrStaleFence
	}
	return a.requireAttempt(j.ID, cmp.Or(at.Fence, j.Fence))
}

// checkAction rejects an action that j's state does not allow.
func checkAction(j *model.Job, action model.JobAction) *job.Error {
	if !model.ActionAllowed(j.State, action) {
		return model.WrongStateError(j.ID, j.State, action)
	}
	return nil
}

// newJob allocates an ID and returns a new job with a copy of spec, without storing it.
func (a *jobStore) newJob(namespace string, spec *model.Spec) *model.Job {
	j := a.newJobWithoutID(namespace, spec)
	j.ID, j.EventIndexes = a.issueID(), appendEventIndex(nil, a.index)
	return j
}

// newJobWithoutID returns a new job with a copy of spec. It does not allocate an ID or store the
// job.
func (a *jobStore) newJobWithoutID(namespace string, spec *model.Spec) *model.Job {
	j := &model.Job{
		Namespace: namespace,
		Spec:      new(*spec),
		State:     job.Pending,
		Rev:       1,
		CreatedAt: a.now,
		ReadyAt:   a.now,
	}
	if j.RunAt > a.leaderClock {
		j.State, j.ReadyAt = job.Scheduled, j.RunAt
	}
	return j
}

// newFromTemplate returns a new job built from a template, using the job type's defaults for
// unset fields. The argument creator is the identity that is responsible for the job.
func (a *jobStore) newFromTemplate(namespace string, t *model.Template, creator string) *model.Job {
	defaults := a.typeDefaults(namespace, t.Type)
	spec, unevaluated := model.InstantiateTemplate(t, a.leaderClock, defaults), model.TemplateSpecWithDefaults(t, defaults)
	spec.CreatedBy, spec.DisplacementScope = creator, a.principalNamed(creator).DisplacementScope(namespace, &unevaluated, defaults)
	return a.newJob(namespace, &spec)
}

// resolveDelays converts a submission's relative delay and expiry to timestamps, using the leader's
// clock.
func (a *jobStore) resolveDelays(c *command.Submit) {
	model.ResolveRelativeTimes(&c.Spec, a.leaderClock, c.Delay, c.ExpiresIn)
}

// makeReadyUnlessPaused makes j, which has not been stored yet, ready to run now. A paused job
// stays scheduled and becomes pending when it is resumed.
func (a *jobStore) makeReadyUnlessPaused(j *model.Job) {
	j.ReadyAt = a.now
	if j.Paused == nil {
		j.State = job.Pending
	}
}

// insert stores and counts a new job.
func (a *jobStore) insert(j *model.Job) {
	a.assignErrorGroup(j, "")
	a.updateCounters(nil, j)
	a.put(nil, j)
}

// store stores next as the new version of the job old. It also updates the job's revision, the
// counters, and calls the observers.
func (a *jobStore) store(old, next *model.Job) {
	next.Rev = a.nextRev(old.ID, old.Rev)
	next.EventIndexes = appendEventIndex(old.EventIndexes, a.index)
	if next.State != job.Scheduled {
		next.Paused = nil
	}
	if old.Queue != next.Queue {
		next.QueueChanged = true
	}
	if old.Spec != next.Spec {
		a.events.replacedSpecBytes += record.SpecSize(old.Spec)
	}
	if old.State != next.State || old.Queue != next.Queue {
		a.assignErrorGroup(next, "")
		a.updateCounters(old, next)
	}
	if old.State != next.State {
		for _, observe := range a.observers {
			observe(old, next)
		}
	}
	a.put(old, next)
}

// put replaces a job's row and updates its namespace's stored bytes. Every change to a job
// must go through it. old is nil for a new job, and next is nil for a deleted job.
func (a *jobStore) put(old, next *model.Job) {
	j := cmp.Or(next, old)
	a.storedBytes.Add(j.Namespace, -record.StoredJobSize(old), old != nil && !old.State.Terminal())
	a.storedBytes.Add(j.Namespace, record.StoredJobSize(next), next != nil && !next.State.Terminal())
	switch {
	case old == nil:
		a.rows.Insert(j.ID, j)
	case next == nil:
		a.rows.Remove(j.ID)
	default:
		a.rows.Put(j.ID, j)
	}
}

// assignErrorGroup sets j's error group if j is in the dead-letter queue, and clears it otherwise.
// j must not have been stored yet.
func (a *jobStore) assignErrorGroup(j *model.Job, pattern string) {
	switch {
	case !j.State.DeadLetter():
		j.ErrorGroup = ""
	case j.ErrorGroup == "":
		a.errorGroups.AssignGroupToJob(j, pattern)
	}
}

// updateCounters updates the queue, type and error group counters for a job that changed from
// old to next. old is nil for a new job, and next is nil for a deleted job.
func (a *jobStore) updateCounters(old, next *model.Job) {
	a.queueRows.UpdateJobCounts(old, next)
	a.typeCounts.UpdateJobCounts(old, next, a.now)
	if next != nil {
		a.history.recordJob(old, next)
		a.failures.recordJob(old, next)
	}
	if hasErrorGroup(old) || hasErrorGroup(next) {
		a.errorGroups.UpdateForJobChange(old, next, a.now)
	}
}

func hasErrorGroup(j *model.Job) bool { return j != nil && j.ErrorGroup != "" }

// appendEventIndex appends a log index to t and keeps only the latest job.MaxEventIndexes indexes.
//
// It usually appends in place, so successive versions of a row share one backing array. Sharing is
// safe because only the newest version is appended to. An older version has a shorter slice and
// never sees the added elements.
func appendEventIndex(t []uint64, index uint64) []uint64 {
	if n := len(t); n > 0 && t[n-1] == index {
		return t
	}
	if len(t) >= job.MaxEventIndexes {
		t = slices.Clone(t[len(t)-job.MaxEventIndexes+1:])
	}
	if t == nil {
		t = make([]uint64, 0, 4)
	}
	return append(t, index)
}
