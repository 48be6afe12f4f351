package fsm

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// submit records a job, or finds the one that its idempotency key stands for.
func (a *apply) submit(c *command.Submit, r *command.Result) error {
	first, err := a.mayRecord(c)
	if err != nil {
		return err
	}
	if first != 0 {
		r.Job, r.Existing = first, true
		return nil
	}
	return a.record(c, r)
}

// mayRecord refuses a submission that can't be recorded, or returns the job that its
// idempotency key stands for; zero when there is none.
func (a *apply) mayRecord(c *command.Submit) (first job.ID, err error) {
	if first, err = a.existing(c); err != nil || first != 0 {
		return first, err
	}
	if err := a.joins(c); err != nil {
		return 0, err
	}
	return 0, a.mayTie(c, 0)
}

// mayTie refuses a submission for what it says of other jobs. place is where it stands in
// its batch.
func (a *apply) mayTie(c *command.Submit, place int) error {
	if !c.Spec.Deduplicates() && !c.Spec.Deferred() {
		return nil
	}
	if s := &c.Spec; s.Batch != 0 && s.Deduplicates() && (s.Unique == nil || s.Unique.OnConflict != job.ConflictReject) {
		return refuse(job.Errorf(job.Invalid, "shared_in_batch", "a job of a batch can't become a part of another one, for which the batch would not wait").
			WithHint("leave out debounce and collect, and say on_conflict: reject with unique"))
	}
	if err := a.clash(&c.Spec); err != nil {
		return err
	}
	return a.mayDepend(c, place)
}

// record makes a job of a submission that was not refused, or a part of the one that it
// meets.
func (a *apply) record(c *command.Submit, r *command.Result) (err error) {
	var behind job.ID
	if c.Spec.Deduplicates() {
		if behind, err = a.join(c, r); err != nil || r.Existing {
			return err
		}
	}
	r.Job, r.Dispatched, err = a.add(c, behind)
	return err
}

// submitAll records all jobs or none.
func (a *apply) submitAll(c *command.SubmitAll, r *command.Result) error {
	if len(c.Jobs) == 0 {
		return nil // an empty list would become none when it is read back
	}
	ids := make([]job.ID, len(c.Jobs))
	var keys map[string]int // first job of this command with the key; only looked up
	var same map[string]int // first job of this command with the claim; only looked up
	for i := range c.Jobs {
		s := &c.Jobs[i]
		first, err := a.existing(s)
		if err == nil && first == 0 {
			if err = a.joins(s); err == nil {
				err = a.mayTie(s, i)
			}
			if err == nil {
				same, err = sameInBatch(same, i, &s.Spec)
			}
		}
		if err != nil {
			return inBatch(i, err)
		}
		ids[i] = first
		if s.Spec.IdempotencyKey == "" {
			continue
		}
		if keys == nil {
			keys = make(map[string]int)
		}
		k, again := keys[s.Spec.IdempotencyKey]
		if !again {
			keys[s.Spec.IdempotencyKey] = i
		} else if !bytes.Equal(c.Jobs[k].BodyHash, s.BodyHash) || c.Jobs[k].Spec.Batch != s.Spec.Batch {
			return inBatch(i, refuse(errKeyReused(s.Spec.IdempotencyKey)))
		}
	}
	found := 0
	var one command.Result
	for i := range c.Jobs {
		s := &c.Jobs[i]
		if k, again := keys[s.Spec.IdempotencyKey]; again && k < i && s.Spec.IdempotencyKey != "" {
			ids[i] = ids[k]
		}
		if ids[i] != 0 {
			found++
			continue
		}
		dependOnItems(s, ids)
		one = command.Result{}
		if err := a.record(s, &one); err != nil {
			return err
		}
		ids[i] = one.Job
		if one.Existing {
			found++
		}
	}
	r.Jobs, r.Existing, r.Count = ids, found == len(ids) && found > 0, len(ids)-found
	return nil
}

// sameInBatch remembers the claim of a job of a batch, and refuses one that another job of it
// would be in the way of.
func sameInBatch(same map[string]int, i int, s *job.Spec) (map[string]int, error) {
	claim := claimOf(s)
	if claim == "" {
		return same, nil
	}
	k, again := same[claim]
	switch {
	case again && s.Unique != nil && s.Unique.OnConflict == job.ConflictReject:
		return same, refuse(job.Errorf(job.Conflict, "not_unique", "job %d of the batch is the same", k))
	case again:
		return same, nil
	case same == nil:
		same = make(map[string]int)
	}
	same[claim] = i
	return same, nil
}

// dependOnItems turns the places in a batch that a job depends on into the ids of their jobs.
func dependOnItems(c *command.Submit, ids []job.ID) {
	if c.Spec.DependsOn == nil || len(c.Spec.DependsOn.Items) == 0 {
		return
	}
	d := *c.Spec.DependsOn
	for _, place := range d.Items {
		if id := ids[place]; !slices.Contains(d.Jobs, id) {
			d.Jobs = append(d.Jobs, id)
		}
	}
	d.Items = nil
	c.Spec.DependsOn = &d
}

// inBatch says which job of a batch was refused.
func inBatch(i int, err error) error {
	no, ok := err.(refusal) //nolint:errorlint // made by the callee, never wrapped
	if !ok {
		return err
	}
	why := *no.why
	why.Message = fmt.Sprintf("job %d of the batch: %s", i, why.Message)
	return refuse(&why)
}

// existing returns the job that a submission's idempotency key already stands
// for, 0 when there is none. The same key with another body is refused.
func (a *apply) existing(c *command.Submit) (job.ID, error) {
	key := c.Spec.IdempotencyKey
	if key == "" {
		return 0, nil
	}
	row, err := a.keys.Get(context.Background(), a.named(key))
	if err != nil || row == nil {
		return 0, err
	}
	if !bytes.Equal(row.Hash, c.BodyHash) {
		return 0, refuse(errKeyReused(key))
	}
	return row.Job, a.sameBatch(c, row.Job)
}

func errKeyReused(key string) *job.Error {
	return job.Errorf(job.IdempotencyMismatch, "idempotency_key_reused",
		"the idempotency key %q was used before with a different body", key).
		WithHint("use a new key for a new job, or send exactly the same body again")
}

// times makes moments of what counts from the entry.
func (a *apply) times(c *command.Submit) {
	c.Spec.ResolveDelays(a.clock, c.Delay, c.ExpiresIn)
}

// add makes the row of a new job. With an assignment it is dispatched at once,
// unless it has to wait, or its queue, its type or a limit is paused. It begins after the end of
// behind, if that is not zero.
func (a *apply) add(c *command.Submit, behind job.ID) (id job.ID, dispatched bool, err error) {
	a.times(c)
	j := a.newJob(a.namespace, &c.Spec)
	if c.Spec.Deduplicates() || c.Spec.Deferred() {
		if err := a.tie(j, behind, c.Done); err != nil {
			return 0, false, err
		}
	}
	j.RunStep = c.Of
	if j.IdempotencyKey != "" {
		a.keys.Put(a.named(j.IdempotencyKey), &keyRow{Job: j.ID, Hash: c.BodyHash})
	}
	a.emitJob(job.JobSubmitted, j)
	if c.Assign != nil && j.State == job.Pending && a.held(j) == nil {
		a.assign(j, c.Assign)
		j.Rev++
		dispatched = true
	}
	a.groupError(j, "")
	a.move(nil, j)
	if j.Batch != 0 {
		a.countJob(nil, j)
	}
	a.jobs.Insert(j.ID, j)
	switch {
	case dispatched:
		a.emitAttempt(job.JobDispatched, j)
	case j.State == job.Failed:
		a.emitJob(job.JobFailed, j).Detail = j.Error.Message
	}
	return j.ID, dispatched, nil
}

// newJob makes a row that is not stored yet, with a copy of a spec.
func (a *apply) newJob(namespace string, spec *job.Spec) *job.Job {
	a.lastID++
	j := a.unborn(namespace, spec)
	j.ID, j.EventIndexes = a.lastID, trail(nil, a.index)
	return j
}

// unborn is a new row that has no id.
func (a *apply) unborn(namespace string, spec *job.Spec) *job.Job {
	j := &job.Job{
		Namespace: namespace,
		Spec:      new(*spec),
		State:     job.Pending,
		Rev:       1,
		CreatedAt: a.now,
		ReadyAt:   a.now,
	}
	if j.RunAt > a.clock {
		j.State, j.ReadyAt = job.Scheduled, j.RunAt
	}
	return j
}
