package keyindex

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/fsm/database"
)

// Index is the key index of one database. Get and Set are safe for concurrent use. The
// flusher calls TakeDirty, Write and MarkFlushed, in that order. After a failed transaction, the
// index must not be flushed again.
type Index struct {
	db       *database.DB
	maxBytes int

	// mu guards the following fields. The flusher reads flushing and the directory without the lock,
	// because no other goroutine writes them. The buckets' filters are an exception: lookups set them
	// too.
	mu              sync.Mutex
	dirty, flushing changeSet
	directory
	filterCount int
	bucketReads int64
	lastRead    block // reused by readBucket

	rotation rotation // used only by the flusher
}

// changeSet holds the latest unflushed change to each key.
type changeSet struct {
	entries   []Entry
	positions map[Digest]int
}

// New returns an empty index. Half of maxBytes is for pending changes, and half is for the
// directory and the filters. If the index outgrows the limit, it rewrites buckets more often, and
// lookups in buckets without a filter read the database.
func New(db *database.DB, maxBytes int) *Index {
	return &Index{db: db, maxBytes: maxBytes, directory: emptyDirectory()}
}

// Load reads the stored state into a new index. To keep startup fast, a bucket's filter is built
// later, by the first lookup in that bucket.
func (x *Index) Load(ctx context.Context) error {
	if err := x.db.InReadTx(ctx, func(q database.Queryer) error { return x.load(ctx, q) }); err != nil {
		return err
	}
	x.rotation = resumeRotation(&x.directory)
	return nil
}

// Set changes the owner of a key. The zero Owner deletes the key.
func (x *Index) Set(key Digest, owner Owner) {
	x.mu.Lock()
	defer x.mu.Unlock()

	dirty := &x.dirty
	if i, ok := dirty.positions[key]; ok {
		dirty.entries[i].Owner = owner
		return
	}

	if dirty.positions == nil {
		dirty.positions = make(map[Digest]int, len(x.flushing.entries))
	}
	dirty.positions[key] = len(dirty.entries)
	dirty.entries = append(dirty.entries, Entry{Key: key, Owner: owner})
}

// Get returns the owner of a key, or the zero Owner if there is none. It runs at most one query.
func (x *Index) Get(ctx context.Context, key Digest) (Owner, error) {
	x.mu.Lock()
	defer x.mu.Unlock()

	for _, changes := range [...]*changeSet{&x.dirty, &x.flushing} {
		if i, ok := changes.positions[key]; ok {
			return changes.entries[i].Owner, nil
		}
	}

	b := x.bucketOf(key)
	if i, ok := search(b.pending, key); ok {
		return b.pending[i].Owner, nil
	}
	isRuledOut := b.filter != nil && !b.filter.mayContain(key)
	if isRuledOut || !x.hasBucketRows() {
		return Owner{}, nil
	}

	entries, err := x.readBucket(ctx, b, key)
	if err != nil {
		return Owner{}, err
	}
	if i, ok := search(entries, key); ok {
		return entries[i].Owner, nil
	}
	return Owner{}, nil
}

// readBucket returns the entries of the row that covers key, and builds b's filter if it has none.
func (x *Index) readBucket(ctx context.Context, b *bucket, key Digest) ([]Entry, error) {
	x.bucketReads++
	row := &x.lastRead
	row.header = header{}
	err := x.db.LookupRows(ctx, sqlFindBucket, []any{sqlInt(key.prefix)}, func(r database.RowScanner) (bool, error) {
		return false, row.scan(r)
	})
	if err != nil {
		return nil, err
	}

	switch {
	case row.lastChange > x.lastChange && row.covers(key):
		// A flush has committed a replacement for b, but has not called MarkFlushed yet. The row may
		// cover a different range, so it cannot provide b's filter.
	case row.header != b.header:
		return nil, database.ExplainError(x.db.Path, errBucketMismatch)
	case b.filter == nil && x.filterCount < x.maxFilters():
		b.filter = newFilter(row.entries)
		x.filterCount++
	}
	return row.entries, nil
}

func (x *Index) maxFilters() int { return (x.maxBytes/2 - len(x.buckets)*bucketBytes) / filterBytes }

// DirtyBytes estimates the memory used by the changes since TakeDirty. It must not run concurrently
// with Set or TakeDirty.
func (x *Index) DirtyBytes() int { return 3 * entrySize * len(x.dirty.entries) }

// BucketReads returns the number of lookups that have queried the database.
func (x *Index) BucketReads() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.bucketReads
}
