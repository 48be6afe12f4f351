package runs

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/job"
)

// turnsAtOnce bounds how many runs are looked at for one proposal.
const turnsAtOnce = 500

// shard is a part of the runs, which one goroutine looks at.
type shard struct {
	mu      sync.Mutex
	waiting map[job.ID]struct{}
	ids     []job.ID // the same, oldest first
	kick    chan struct{}
	// adopted are runs that had a turn elsewhere, and wait for something that the leader has to know.
	adopted map[job.ID]struct{}
	// resting are runs that make way for others (fair.go).
	resting map[job.ID]struct{}

	// parked holds the runs that wait for disk space, by the level at which they were parked.
	parked [disk.Full + 1]map[job.ID]struct{}
	// panics counts the consecutive panics of each run; the goroutine's.
	panics map[job.ID]int
	// paced is when the items that were begun would all have been at itemPace; the goroutine's.
	paced time.Time
}

func newShard() *shard {
	return &shard{
		waiting: make(map[job.ID]struct{}), kick: make(chan struct{}, 1), adopted: make(map[job.ID]struct{}),
		resting: make(map[job.ID]struct{}), panics: make(map[job.ID]int),
	}
}

// add has a run looked at, once however often it is added meanwhile.
func (s *shard) add(id job.ID) {
	s.mu.Lock()
	_, there := s.waiting[id]
	if !there {
		s.waiting[id] = struct{}{}
		s.ids = append(s.ids, id)
	}
	s.mu.Unlock()
	if !there {
		select {
		case s.kick <- struct{}{}:
		default:
		}
	}
}

// adopt has a run looked at for what it waits for.
func (t *term) adopt(id job.ID) {
	s := t.shards[uint64(id)%shards] //nolint:gosec // ids are positive
	s.mu.Lock()
	s.adopted[id] = struct{}{}
	s.mu.Unlock()
	s.add(id)
}

// isAdopted reports whether a run is to be looked at for what it waits for, once.
func (s *shard) isAdopted(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.adopted[id]
	delete(s.adopted, id)
	return is
}

// take waits for runs to look at, and returns those that have waited longest; none when ctx has ended.
func (s *shard) take(ctx context.Context, into []job.ID) []job.ID {
	for {
		s.mu.Lock()
		n := min(len(s.ids), turnsAtOnce)
		into = append(into, s.ids[:n]...)
		for _, id := range into {
			delete(s.waiting, id)
		}
		if s.ids = s.ids[n:]; len(s.ids) == 0 {
			s.ids = nil
		}
		s.mu.Unlock()
		if n > 0 {
			return into
		}
		select {
		case <-ctx.Done():
			return nil
		case <-s.kick:
		}
	}
}
