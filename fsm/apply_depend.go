package fsm

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// A job that depends on others is scheduled, without a time, until it waits for none of them
// any more. Both sides know of it: WaitingFor lists the others, whose Ties list it in turn.
// So the end of a job tells exactly those that wait for it, in the same entry.

// toldMost is how many jobs hear in one entry of the log that one which they wait for has
// ended, when they are small: what an entry brings into memory is bounded, so a larger one
// counts for one more with each toldBytes. When there are more, the leader has the rest told
// (command.Release).
const (
	toldMost  = 500
	toldBytes = 16 << 10
)

// partedBytes limits followUps.parted. It exceeds the dependencies of any one request, including
// their in-memory overhead, so that dependents which share them can fail in the same entry.
const partedBytes = MaxRelatedBytes + 1<<20

// followUps are what a command has left to do for jobs that are tied to others.
type followUps struct {
	ended []job.ID // others wait for them
	left  []parting
	free  []job.ID // may claim their keys again
	told  int      // jobs that heard of an end in this entry, see toldMost
	end   job.ID   // the one that they hear of

	// parted counts the dependencies that are rewritten in this entry because a dependent failed.
	parted Weight
	// read holds the dependencies that this entry has loaded, and readBytes is their size.
	read      map[job.ID]*job.Job
	readBytes int
}

// parting is a job that no longer waits for others; it is off the list of except already.
type parting struct {
	job    job.ID
	from   []job.ID
	except job.ID
}

// retie keeps what binds a job to others when its state changes. next is not stored yet.
func (a *apply) retie(old, next *job.Job) {
	if next.Collected != nil && next.State != job.Scheduled {
		next.MutableSpec().Payload, next.Collected = listOf(next.Collected), nil
	}
	switch {
	case claimed(next) && !holds(next):
		a.unclaim(next)
	case next.Unique != nil && next.Unique.Period == 0 && !claimed(next) && holds(next):
		a.free = append(a.free, next.ID)
	}
	if len(old.WaitingFor) > 0 && old.State == job.Scheduled && next.State != job.Scheduled {
		a.left = append(a.left, parting{next.ID, old.WaitingFor, a.end})
		if !next.State.Terminal() {
			next.WaitingFor = nil
		}
	}
	if next.HasDependents() && old.State.Terminal() != next.State.Terminal() {
		if next.State.Terminal() {
			a.ended = append(a.ended, next.ID)
		} else { // those that know of its failure hear of the next end, too
			ties := next.CopyRelations()
			ties.Dependents, ties.AwaitingRetry = slices.Concat(ties.AwaitingRetry, ties.Dependents), nil
			next.SetRelations(ties)
		}
	}
}

// followUp does what a command has left to do.
func (a *apply) followUp() (err error) {
	for err == nil {
		switch {
		case len(a.left) > 0:
			x := a.left[0]
			a.left = a.left[1:]
			err = a.part(x)
		case len(a.free) > 0:
			id := a.free[0]
			a.free = a.free[1:]
			err = a.reclaim(id)
		case len(a.ended) > 0:
			id := a.ended[0]
			a.ended = a.ended[1:]
			err = a.tell(id)
		default:
			return nil
		}
	}
	return err
}

// part takes a job off the lists of those that it has waited for.
func (a *apply) part(x parting) error {
	for _, id := range x.from {
		if id == x.except {
			continue
		}
		old, err := a.find(id)
		if err != nil {
			return err
		}
		if old == nil || !old.HasDependents() {
			continue
		}
		ties := old.CopyRelations()
		ties.Dependents, ties.AwaitingRetry = without(ties.Dependents, x.job), without(ties.AwaitingRetry, x.job)
		a.bind(old, ties)
		if old.Unique != nil {
			a.free = append(a.free, id) // x was its successor, and had its key
		}
	}
	return nil
}

// bind stores the ties of a job, of which nothing else has changed.
func (a *apply) bind(old *job.Job, ties job.Relations) {
	j := new(*old)
	j.SetRelations(ties)
	a.jobs.Put(j.ID, j)
}

// reclaim gives a job the key back that it held before, unless another has it.
func (a *apply) reclaim(id job.ID) error {
	old, err := a.find(id)
	if err != nil || old == nil || claimed(old) || !holds(old) {
		return err
	}
	if other, err := a.holder(old.Namespace, old.Spec); err != nil || other != 0 {
		return err
	}
	j := new(*old)
	a.claim(j)
	a.jobs.Put(j.ID, j)
	return nil
}

// successor returns the job that keeps one which has ended from being run again, because
// both are unique by the same; zero when none does.
func (a *apply) successor(j *job.Job) (job.ID, error) {
	if j.Unique == nil || j.Unique.Period > 0 || claimed(j) || !j.State.Terminal() {
		return 0, nil
	}
	return a.holder(j.Namespace, j.Spec)
}

// tell tells the jobs that wait for one that it has ended.
func (a *apply) tell(id job.ID) error {
	done, err := a.find(id)
	if err != nil || done == nil || !done.NotifyingDependents() {
		return err
	}
	ties := done.CopyRelations()
	a.end = id
	for len(ties.Dependents) > 0 && a.told < toldMost && a.parted.Related <= partedBytes {
		next := ties.Dependents[0]
		ties.Dependents = ties.Dependents[1:]
		waits, err := a.hear(next, done)
		if err == nil {
			err = a.endBatches() // now, so that the batches and their parents count toward toldMost
		}
		if err != nil {
			return err
		}
		if waits {
			ties.AwaitingRetry = append(ties.AwaitingRetry, next)
		}
	}
	a.end = 0
	j := new(*done)
	j.SetRelations(ties)
	if rest := len(ties.Dependents); rest > 0 {
		j.EventIndexes = trail(j.EventIndexes, a.index)
		a.emitJob(job.JobReleasingDependents, j).Detail = fmt.Sprintf("%d more jobs wait to hear of its end", rest)
	}
	a.jobs.Put(id, j)
	return nil
}

// hear tells a job that one which it waits for has ended, and reports whether it goes on
// waiting for the same one.
func (a *apply) hear(id job.ID, done *job.Job) (waits bool, err error) {
	old, err := a.find(id)
	if err != nil || old == nil || !job.TransitionAllowed(old.State, job.ActReady, job.Pending) || !slices.Contains(old.WaitingFor, done.ID) {
		return false, err
	}
	a.told += 1 + jobWeight(old)/toldBytes
	j := new(*old)
	event := job.JobWaiting
	text := fmt.Sprintf("job %d has ended as %s", done.ID, done.State)
	switch judge(done, old.Spec) {
	case endAwaited:
		waits = true
		text += ", and is waited for until it has completed"
	case endFatal:
		a.abandon(j, done)
		event = job.JobFailed
		if err := a.chargeDependencies(old, done.ID); err != nil {
			return false, err
		}
	case endMet:
		if j.WaitingFor = without(old.WaitingFor, done.ID); len(j.WaitingFor) > 0 {
			break
		}
		if j.RunAt > a.clock {
			j.ReadyAt = j.RunAt
			break
		}
		if a.makeReady(j); j.State == job.Pending {
			event = job.JobReady
		}
	}
	a.store(old, j)
	a.emitJob(event, j).Detail = text
	return waits, nil
}

// chargeDependencies counts the other jobs that j waits for toward partedBytes, because they
// are rewritten when j fails.
func (a *apply) chargeDependencies(j *job.Job, except job.ID) error {
	for _, id := range j.WaitingFor {
		if id == except || !a.parted.first(id) {
			continue
		}
		other, err := a.find(id)
		if err != nil {
			return err
		}
		if other != nil {
			a.parted.Related += jobWeight(other)
		}
	}
	return nil
}

// ending is what the state of a job means for one that depends on it.
type ending uint8

const (
	endAwaited ending = iota // it has not ended as it must
	endMet
	endFatal
)

// judge says what the state of a job means for one that waits for it. A job that is not
// there any more had ended, and nobody can do anything about it.
func judge(on *job.Job, s *job.Spec) ending {
	switch {
	case on == nil || on.State == job.Completed:
		return endMet
	case !on.State.Terminal():
		return endAwaited
	case s.DependsOn == nil || !slices.Contains(s.DependsOn.Jobs, on.ID):
		return endMet // its successor: any end will do
	}
	switch s.DependsOn.OnFailure {
	case job.DependencyFailureContinue:
		return endMet
	case job.DependencyFailureWait:
		return endAwaited
	default:
		return endFatal
	}
}

// abandon ends a job that is not stored yet, because one that it depends on has not
// completed.
func (a *apply) abandon(j, on *job.Job) {
	j.State, j.FinishedAt = job.Failed, a.now
	j.Error = &job.Failure{Kind: "dependency", Message: fmt.Sprintf("job %d, which it depends on, has ended as %s", on.ID, on.State)}
}

// dependency is like find, but keeps the rows that it loads until the end of the entry. A batch
// whose dependencies exceed the row cache would otherwise load them again for each of its jobs.
func (a *apply) dependency(id job.ID) (*job.Job, error) {
	// A row that this entry has changed or deleted stays in the cache, so a.read is never stale.
	if j, ok := a.jobs.Peek(id); ok {
		return j, nil
	}
	if j := a.read[id]; j != nil {
		return j, nil
	}
	j, err := a.find(id)
	if j != nil && a.readBytes <= partedBytes {
		if a.read == nil {
			a.read = map[job.ID]*job.Job{}
		}
		a.read[id] = j
		a.readBytes += jobWeight(j)
	}
	return j, err
}

// awaited returns those of some jobs for whose end another one has to wait. lost is the first
// of them that has ended and must have completed.
func (a *apply) awaited(s *job.Spec, on []job.ID) (waits []*job.Job, lost *job.Job, err error) {
	for _, id := range on {
		x, err := a.dependency(id)
		if err != nil {
			return nil, nil, err
		}
		switch judge(x, s) {
		case endMet:
			continue
		case endFatal:
			lost = cmp.Or(lost, x)
		case endAwaited:
		}
		waits = append(waits, x)
	}
	return waits, lost, nil
}

// depend has a job that is not stored yet wait for others. One that runs again waits for
// those that have failed, too: somebody is about to run them again, or can.
func (a *apply) depend(j *job.Job, on []job.ID, again bool) error {
	waits, lost, err := a.awaited(j.Spec, on)
	if err != nil {
		return err
	}
	if again {
		lost = nil
	}
	j.WaitingFor = idsOf(waits)
	switch {
	case lost != nil:
		a.abandon(j, lost)
		return nil
	case len(waits) == 0:
		return nil
	}
	for _, x := range waits {
		ties := x.CopyRelations()
		if x.State.Terminal() {
			ties.AwaitingRetry = append(ties.AwaitingRetry, j.ID)
		} else {
			ties.Dependents = append(ties.Dependents, j.ID)
		}
		a.bind(x, ties)
	}
	j.State, j.ReadyAt = job.Scheduled, 0
	return nil
}

func idsOf(jobs []*job.Job) (ids []job.ID) {
	for _, j := range jobs {
		ids = append(ids, j.ID)
	}
	return ids
}

// tie binds a new job, which is not stored yet, to others: it may wait for the end of behind
// and of those that it depends on but for done, hold a key, and collect.
func (a *apply) tie(j *job.Job, behind job.ID, done []job.ID) error {
	if err := a.depend(j, ahead(j.Spec, behind, done), false); err != nil {
		return err
	}
	a.linger(j)
	if j.Deduplicates() && holds(j) {
		a.claim(j)
	}
	return nil
}

// ahead are the jobs whose end a new one may have to wait for: behind, unless it is zero, and
// those that it depends on but for done.
func ahead(s *job.Spec, behind job.ID, done []job.ID) (on []job.ID) {
	if behind != 0 {
		on = append(on, behind)
	}
	if s.DependsOn == nil {
		return on
	}
	for _, id := range s.DependsOn.Jobs {
		if !slices.Contains(done, id) {
			on = append(on, id)
		}
	}
	return on
}

// linger has a new job, which is not stored yet, wait for more submissions.
func (a *apply) linger(j *job.Job) {
	switch {
	case j.Collect != nil:
		a.collect(j)
	case j.Debounce != nil:
		j.State, j.ReadyAt = job.Scheduled, a.clock.Add(j.Debounce.Wait)
	}
}

// mayDepend refuses a submission that depends on what is not there. place is where it stands
// in its batch, of which it may depend on earlier ones.
func (a *apply) mayDepend(c *command.Submit, place int) error {
	d := c.Spec.DependsOn
	if d == nil {
		return nil
	}
	for _, i := range d.Items {
		if i < 0 || i >= place {
			return refuse(job.Errorf(job.Invalid, "unknown_dependency", "depends_on.items names place %d, which is not before its own in an atomic batch", i))
		}
	}
	for _, id := range d.Jobs {
		if slices.Contains(c.Done, id) {
			continue
		}
		x, err := a.dependency(id)
		switch {
		case err != nil:
			return err
		case x == nil || x.Namespace != a.namespace:
			return refuse(job.Errorf(job.Invalid, "unknown_dependency", "depends_on names job %d, which is not there", id).
				WithHint("submit the jobs that others depend on first, or all of them in one atomic batch; jobs are deleted some time after they ended"))
		case x.Relations != nil && len(x.Relations.Dependents)+len(x.Relations.AwaitingRetry) >= job.MaxDependents:
			return refuse(job.Errorf(job.Overloaded, "too_many_dependents", "%d jobs wait for job %d already, which is the limit", job.MaxDependents, id).
				WithHint("have one job wait for it, and the others for that one"))
		}
	}
	return nil
}

// release tells more of the jobs that wait for one which has ended.
func (a *apply) release(c *command.Release) error {
	a.ended = append(a.ended, c.Job)
	return nil
}
