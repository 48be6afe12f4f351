package fsm

import "sync"

const shards = 64

// shard is the part of a table that one lock guards: a hash table with chaining.
//
// It is not a Go map because a map scatters consecutive ids, so that nearly every step of a job
// missed the processor's cache. Here they have neighbouring buckets.
type shard[K comparable, V any] struct {
	mu      sync.Mutex
	buckets []*slot[K, V] // a power of two, and no fewer than there are slots
	ring    []*slot[K, V] // all slots, for eviction
	hand    int
}

// slot holds the newest version of a row; a nil row is a deleted one.
type slot[K comparable, V any] struct {
	key    K
	row    *V
	next   *slot[K, V] // in its bucket
	gen    uint64
	weight int    // of row
	at     int    // in the shard's ring
	hash   uint32 // of key
	used   bool
	stored bool // SQLite may have a version of it, as far as is known
}

// bucket returns where the chain of a hash begins. Its lowest bits have chosen the shard.
func (s *shard[K, V]) bucket(hash uint32) **slot[K, V] {
	return &s.buckets[int(hash/shards)&(len(s.buckets)-1)]
}

// find returns the slot of a key, nil when it has none.
func (s *shard[K, V]) find(hash uint32, key K) *slot[K, V] {
	if len(s.ring) == 0 {
		return nil
	}
	e := *s.bucket(hash)
	for e != nil && (e.hash != hash || e.key != key) {
		e = e.next
	}
	return e
}

// add adds the slot of a key that has none.
func (s *shard[K, V]) add(e *slot[K, V]) {
	if len(s.ring) == len(s.buckets) {
		s.buckets = make([]*slot[K, V], max(4, 2*len(s.buckets)))
		for _, old := range s.ring {
			s.link(old)
		}
	}
	s.link(e)
	e.at = len(s.ring)
	s.ring = append(s.ring, e)
}

func (s *shard[K, V]) link(e *slot[K, V]) {
	first := s.bucket(e.hash)
	e.next, *first = *first, e
}

// remove removes a slot that was added.
func (s *shard[K, V]) remove(e *slot[K, V]) {
	link := s.bucket(e.hash)
	for *link != e {
		link = &(*link).next
	}
	*link, e.next = e.next, nil

	end := len(s.ring) - 1
	last := s.ring[end]
	s.ring[e.at], last.at = last, e.at
	s.ring[end] = nil
	s.ring = s.ring[:end]
}
