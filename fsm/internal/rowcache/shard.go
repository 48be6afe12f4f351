package rowcache

import "sync"

const shardCount = 64

// shard is a chained hash table with its own lock.
//
// A Go map scatters consecutive IDs, so nearly every state change of a job missed the CPU cache.
// Here consecutive IDs have adjacent buckets.
type shard[K comparable] struct {
	mu      sync.Mutex
	buckets []*entry[K] // a power of two, at least as many as there are entries
	ring    []*entry[K] // all entries, for CLOCK eviction
	hand    int         // the next position in ring to consider for eviction
	hits    int64
}

// entry holds the latest version of a row.
type entry[K comparable] struct {
	key    K
	row    any
	next   *entry[K] // in the same bucket
	gen    uint64    // of the flush that writes this version
	size   int       // of row, in bytes
	index  int32     // in the shard's ring
	hash   uint32    // of key
	used   bool      // read since the eviction hand last passed
	stored bool      // SQLite may have a version of the row
}

// bucket returns the head of the chain for a hash. The hash's lowest bits selected the shard.
func (s *shard[K]) bucket(hash uint32) **entry[K] {
	return &s.buckets[int(hash/shardCount)&(len(s.buckets)-1)]
}

// find returns the entry for key, or nil.
func (s *shard[K]) find(hash uint32, key K) *entry[K] {
	if len(s.ring) == 0 {
		return nil
	}
	e := *s.bucket(hash)
	for e != nil && (e.hash != hash || e.key != key) {
		e = e.next
	}
	return e
}

// add inserts an entry whose key is not present.
func (s *shard[K]) add(e *entry[K]) {
	if len(s.ring) == len(s.buckets) {
		s.buckets = make([]*entry[K], max(4, 2*len(s.buckets)))
		for _, old := range s.ring {
			s.link(old)
		}
	}
	s.link(e)
	e.index = int32(len(s.ring))
	s.ring = append(s.ring, e)
}

func (s *shard[K]) link(e *entry[K]) {
	first := s.bucket(e.hash)
	e.next, *first = *first, e
}

// remove deletes an entry that is present.
func (s *shard[K]) remove(e *entry[K]) {
	link := s.bucket(e.hash)
	for *link != e {
		link = &(*link).next
	}
	*link, e.next = e.next, nil

	end := len(s.ring) - 1
	last := s.ring[end]
	s.ring[e.index], last.index = last, e.index
	s.ring[end] = nil
	s.ring = s.ring[:end]
}
