package bench

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// jobSet is a set of job IDs. It is a sparse bitmap, because a benchmark has millions of nearly
// consecutive IDs. The zero value is empty, and is safe for concurrent use.
type jobSet struct {
	mu    sync.Mutex
	words map[job.ID]uint64
}

// add adds an ID, and reports whether it was new.
func (s *jobSet) add(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.words == nil {
		s.words = map[job.ID]uint64{}
	}

	word, bit := id/64, uint64(1)<<(id%64)
	isNew := s.words[word]&bit == 0
	s.words[word] |= bit
	return isNew
}
