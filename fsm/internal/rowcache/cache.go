package rowcache

import (
	"math"
	"sync"
	"sync/atomic"
)

// cache implements Table for all row types. It stores each row as an interface value that holds a
// pointer. For a deleted row, the pointer is nil.
//
// Flushes are numbered from 1, and a flush's number is called its generation. When a row changes,
// its entry records the generation of the flush that will write the change. The entry may be
// evicted when both of these conditions hold:
//   - That flush has committed.
//   - Every reader that called Table.RetainFlushedRows before the commit has finished.
type cache[K comparable] struct {
	Stats

	hashKey         func(K) uint32
	maxRowsPerShard int   // 0 disables eviction
	maxBytes        int64 // for the whole table; 0 means no limit
	shards          [shardCount]shard[K]

	// The following fields are accessed only by the writer.
	dirtyEntries []*entry[K]
	nextFlushGen uint64

	committedGen  atomic.Uint64 // latest generation that is in SQLite
	activeReaders activeReaders
}

// Stats reports a table's memory use and hit rate.
type Stats struct {
	bytes           atomic.Int64
	largestRowBytes atomic.Int64
	misses          atomic.Int64
	sumShardHits    func() int64

	dirtyRowCount, dirtyBytes int
}

// Bytes returns the total size of the rows in memory. It is safe for concurrent use.
func (s *Stats) Bytes() int64 { return s.bytes.Load() }

// LargestRowBytes returns the size in bytes of the largest row that has ever been in memory. It is
// safe for concurrent use.
func (s *Stats) LargestRowBytes() int64 { return s.largestRowBytes.Load() }

// HitsAndMisses returns the number of cache hits and cache misses in calls to Get and Peek. It is
// safe for concurrent use.
func (s *Stats) HitsAndMisses() (hits, misses int64) { return s.sumShardHits(), s.misses.Load() }

// DirtyRowsAndBytes returns the number and total size in bytes of the rows that the next flush will write.
// Call it from the writer or while the writer is stopped.
func (s *Stats) DirtyRowsAndBytes() (rows, bytes int) { return s.dirtyRowCount, s.dirtyBytes }

// DirtyBytes returns the second result of DirtyRowsAndBytes.
func (s *Stats) DirtyBytes() int { return s.dirtyBytes }

// recordRowResize records a change in a row's size in bytes.
func (s *Stats) recordRowResize(oldSize, newSize int) {
	s.bytes.Add(int64(newSize - oldSize))
	for {
		largest := s.largestRowBytes.Load()
		if int64(newSize) <= largest || s.largestRowBytes.CompareAndSwap(largest, int64(newSize)) {
			return
		}
	}
}

func newCache[K comparable](hash func(K) uint32, maxRows int, maxBytes int64) *cache[K] {
	c := &cache[K]{hashKey: hash, maxBytes: maxBytes, nextFlushGen: 1}
	c.sumShardHits = c.countHits
	if maxRows > 0 {
		c.maxRowsPerShard = max(1, maxRows/shardCount)
	}
	return c
}

// lockShard locks and returns the shard that holds key.
func (c *cache[K]) lockShard(key K) *shard[K] {
	s := &c.shards[c.hashKey(key)%shardCount]
	s.mu.Lock()
	return s
}

// peek returns the row in memory, or a nil interface on a cache miss.
func (c *cache[K]) peek(key K) any {
	s := c.lockShard(key)
	e := s.entries[key]
	if e == nil {
		s.mu.Unlock()
		c.misses.Add(1)
		return nil
	}

	s.hits++
	if !e.recentlyUsed { // write only if needed, to avoid invalidating the CPU cache line
		e.recentlyUsed = true
	}
	row := e.row
	s.mu.Unlock()
	return row
}

func (c *cache[K]) countHits() (n int64) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		n += s.hits
		s.mu.Unlock()
	}
	return n
}

func (c *cache[K]) cachedRowBytes(key K) (int, bool) {
	s := c.lockShard(key)
	defer s.mu.Unlock()
	if e := s.entries[key]; e != nil {
		return e.rowBytes, true
	}
	return 0, false
}

// each calls f for every entry, with the entry's shard locked.
func (c *cache[K]) each(f func(*entry[K])) {
	for i := range c.shards {
		s := &c.shards[i]
		s.mu.Lock()
		for _, e := range s.evictionRing {
			f(e)
		}
		s.mu.Unlock()
	}
}

// addCleanIfAbsent adds a clean row if the key is not in the cache yet. It returns the row that is
// now cached for the key.
func (c *cache[K]) addCleanIfAbsent(key K, row any, size int) any {
	s := c.lockShard(key)
	defer s.mu.Unlock()
	if e := s.entries[key]; e != nil {
		return e.row
	}

	s.add(&entry[K]{key: key, row: row, rowBytes: size, mayExistOnDisk: true})
	c.recordRowResize(0, size)
	isWellOverRowLimit := len(s.evictionRing) > c.maxRowsPerShard+c.maxRowsPerShard/8
	if c.maxRowsPerShard > 0 && (isWellOverRowLimit || c.overBudget()) {
		c.evictFromShard(s)
	}
	return row
}

// putDirty makes row the latest version and marks it dirty.
func (c *cache[K]) putDirty(key K, row any, size int, mayExistOnDisk bool) (replaced any, growth int) {
	s := c.lockShard(key)
	e := s.entries[key]
	if e == nil {
		e = &entry[K]{key: key, mayExistOnDisk: mayExistOnDisk}
		s.add(e)
	}

	oldSize := e.rowBytes
	wasClean := e.flushGen != c.nextFlushGen
	replaced = e.row
	growth = size - oldSize
	e.row = row
	e.flushGen = c.nextFlushGen
	e.rowBytes = size
	s.mu.Unlock()

	c.recordRowResize(oldSize, size)
	if wasClean {
		c.dirtyEntries = append(c.dirtyEntries, e)
		c.dirtyRowCount++
		oldSize = 0 // dirtyBytes does not include the old version
	}
	c.dirtyBytes += size - oldSize
	return replaced, growth
}

// takeDirty passes every dirty entry to the callback, and then starts the next generation.
func (c *cache[K]) takeDirty(visit func(*entry[K])) {
	for _, e := range c.dirtyEntries {
		visit(e)
		e.mayExistOnDisk = true
	}
	clear(c.dirtyEntries)
	c.dirtyEntries = c.dirtyEntries[:0]
	c.dirtyRowCount = 0
	c.dirtyBytes = 0
	c.nextFlushGen++
}

// markGenerationCommitted records that one more flush generation has been committed to SQLite. It
// returns the latest generation whose rows may be evicted.
func (c *cache[K]) markGenerationCommitted() uint64 {
	c.committedGen.Add(1)
	return c.maxEvictableGen()
}

func (c *cache[K]) maxEvictableGen() uint64 {
	return min(c.committedGen.Load(), c.activeReaders.oldestGen())
}

func (c *cache[K]) overBudget() bool { return c.maxBytes > 0 && c.Bytes() > c.maxBytes }

func (c *cache[K]) overLimits(s *shard[K]) bool {
	return len(s.evictionRing) > c.maxRowsPerShard || c.overBudget()
}

// evictKey evicts the row with the given key, unless it was changed after the generation maxGen.
func (c *cache[K]) evictKey(key K, maxGen uint64) {
	s := c.lockShard(key)
	if e := s.entries[key]; e != nil && e.flushGen <= maxGen {
		c.removeEntry(s, e)
	}
	s.mu.Unlock()
}

// evictToLimits evicts clean rows from every shard until the table is within its limits.
func (c *cache[K]) evictToLimits() {
	if c.maxRowsPerShard == 0 {
		return
	}

	// Start at a different shard after each commit, so that evictions for maxBytes are spread over the shards.
	first := c.committedGen.Load()
	for i := range uint64(shardCount) {
		s := &c.shards[(first+i)%shardCount]
		s.mu.Lock()
		if c.overLimits(s) {
			c.evictFromShard(s)
		}
		s.mu.Unlock()
	}
}

// evictFromShard evicts rows from s, using the CLOCK algorithm to choose them. It stops when the
// limits are met, or when no more rows can be evicted. The caller must hold the shard's lock.
func (c *cache[K]) evictFromShard(s *shard[K]) {
	evictable := c.maxEvictableGen()
	// Two turns of the ring suffice, because the first one clears every recentlyUsed flag.
	for tries := 2 * len(s.evictionRing); tries > 0 && len(s.evictionRing) > 0 && c.overLimits(s); tries-- {
		if s.clockHand >= len(s.evictionRing) {
			s.clockHand = 0
		}
		e := s.evictionRing[s.clockHand]
		switch {
		case e.flushGen > evictable:
			s.clockHand++
		case e.recentlyUsed:
			e.recentlyUsed = false
			s.clockHand++
		default:
			c.removeEntry(s, e)
		}
	}
}

func (c *cache[K]) removeEntry(s *shard[K], e *entry[K]) {
	c.bytes.Add(-int64(e.rowBytes))
	s.remove(e)
}

func (c *cache[K]) addReader() (release func()) { return c.activeReaders.add(c.committedGen.Load()) }

// activeReaders tracks the readers that have called Table.RetainFlushedRows and have not finished yet. Each
// reader records the generation (sequence number) of the latest committed flush. Until the reader
// finishes, the cache cannot evict rows that later flushes write.
type activeReaders struct {
	mu               sync.Mutex
	readerCountByGen map[uint64]int
}

func (r *activeReaders) add(gen uint64) (remove func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.readerCountByGen == nil {
		r.readerCountByGen = make(map[uint64]int)
	}
	r.readerCountByGen[gen]++

	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.readerCountByGen[gen]--
		if r.readerCountByGen[gen] == 0 {
			delete(r.readerCountByGen, gen)
		}
	}
}

// oldestGen returns the oldest generation of any reader, or math.MaxUint64 if there are no readers.
func (r *activeReaders) oldestGen() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	oldest := uint64(math.MaxUint64)
	for gen := range r.readerCountByGen {
		oldest = min(oldest, gen)
	}
	return oldest
}
