package runs

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// A step for many items that take no time would fill every entry of the log, and each step of another run would wait
// behind a hundred of them. So it makes way while there are others; alone it is as fast as it can be.
const (
	// manyItems is above how many items a step does so.
	manyItems = 1000
	// itemPace is how often a shard begins one of them then: about three times what an item costs.
	itemPace = 150 * time.Microsecond
	// leastRest is the shortest rest that is worth a timer.
	leastRest = time.Millisecond
	// othersStay is for how long after its turn a run counts as being there.
	othersStay = time.Second
)

// bulk reports whether a turn goes on with a step for many items.
func (x *turn) bulk() bool {
	return slices.ContainsFunc(x.command.Change.Steps, func(s job.RunStep) bool { return s.Loop != nil && s.Loop.Total > manyItems })
}

// noteOther takes note of a turn for which bulk makes way. A run with a parent may be an item itself.
func (t *term) noteOther(x *turn, now job.Time) {
	if x.run.Parent == nil && !x.bulk() {
		t.lastOther.Store(int64(now))
	}
}

// makeWay has a run rest after a turn, when its shard is ahead of the pace.
func (t *term) makeWay(s *shard, x *turn) {
	if !x.bulk() || t.wall().Sub(job.Time(t.lastOther.Load())).Duration().Abs() > othersStay { // the wall clock may jump
		return
	}
	ahead := max(0, time.Until(s.paced)) + time.Duration(len(x.command.Jobs)+len(x.command.Runs))*itemPace
	s.paced = time.Now().Add(ahead)
	if ahead >= leastRest {
		s.rest(x.run.Namespace, x.run.ID, ahead)
	}
}

// rest has a run passed over for a while, and looked at then.
func (s *shard) rest(namespace string, id job.ID, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.resting[id] = struct{}{}
	time.AfterFunc(d, func() {
		s.mu.Lock()
		delete(s.resting, id)
		s.mu.Unlock()
		s.add(namespace, id)
	})
}

func (s *shard) rests(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.resting[id]
	return is
}
