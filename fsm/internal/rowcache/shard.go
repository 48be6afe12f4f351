package rowcache

import "sync"

const shardCount = 64

// shard is a part of a table with its own lock.
type shard[K comparable] struct {
	mu           sync.Mutex
	entries      map[K]*entry[K]
	evictionRing []*entry[K] // all entries, for CLOCK eviction
	clockHand    int         // the next position in evictionRing to consider for eviction
	hits         int64
}

// entry holds the latest version of a row.
type entry[K comparable] struct {
	key            K
	row            any
	flushGen       uint64 // generation of the flush that writes this version
	rowBytes       int
	ringIndex      int32 // position in the shard's evictionRing
	recentlyUsed   bool  // true if the row has been read since clockHand last passed this entry
	mayExistOnDisk bool  // SQLite may have a version of the row
}

// add inserts an entry whose key is not present.
func (s *shard[K]) add(e *entry[K]) {
	if s.entries == nil {
		s.entries = make(map[K]*entry[K])
	}
	s.entries[e.key] = e
	e.ringIndex = int32(len(s.evictionRing))
	s.evictionRing = append(s.evictionRing, e)
}

// remove deletes an entry that is present.
func (s *shard[K]) remove(e *entry[K]) {
	delete(s.entries, e.key)

	end := len(s.evictionRing) - 1
	last := s.evictionRing[end]
	s.evictionRing[e.ringIndex] = last
	last.ringIndex = e.ringIndex
	s.evictionRing[end] = nil
	s.evictionRing = s.evictionRing[:end]
}
