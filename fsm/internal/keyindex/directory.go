package keyindex

import (
	"context"
	"sort"

	"github.com/orrery-io/orrery/fsm/database"
)

const (
	sqlListBuckets = "SELECT first_prefix, last_change FROM key_buckets INDEXED BY key_buckets_directory ORDER BY first_prefix"
	sqlListChanges = "SELECT last_change, doc FROM key_changes ORDER BY last_change"
	sqlFindBucket  = "SELECT doc FROM key_buckets WHERE first_prefix <= ? ORDER BY first_prefix DESC LIMIT 1"
	sqlAllBuckets  = "SELECT doc FROM key_buckets ORDER BY first_prefix"
)

// bucket is the in-memory state of a row of key_buckets.
type bucket struct {
	header
	pending []Entry // the changes after lastChange, sorted by key
	filter  *filter // covers the row, but not pending; nil if not loaded
}

// bucketBytes is the size of the bucket struct.
const bucketBytes = 56

// directory lists the buckets in order. Together they cover every digest.
type directory struct {
	buckets    []bucket
	lastChange uint64 // the number of the last committed change
}

// emptyDirectory returns the directory of a new index. Its only bucket has no row yet.
func emptyDirectory() directory {
	return directory{buckets: []bucket{{header: header{lastPrefix: maxPrefix}}}}
}

func (d *directory) hasBucketRows() bool { return d.buckets[0].lastChange != 0 }

// load reads the list of buckets and their pending changes, but not the buckets' entries.
func (d *directory) load(ctx context.Context, db database.Queryer) error {
	*d = directory{}
	err := database.ForEachRow(ctx, db, sqlListBuckets, func(row database.RowScanner) error {
		h := header{lastPrefix: maxPrefix}
		if row.Scan(&h.firstPrefix, &h.lastChange) != nil || h.lastChange == 0 {
			return errBucketMismatch
		}

		n := len(d.buckets)
		if (n == 0) != (h.firstPrefix == 0) { // the first bucket, and no other, starts at prefix 0
			return errBucketMismatch
		}
		if n > 0 {
			if h.firstPrefix <= d.buckets[n-1].firstPrefix {
				return errBucketMismatch
			}
			d.buckets[n-1].lastPrefix = h.firstPrefix - 1
		}
		d.buckets = append(d.buckets, bucket{header: h})
		return nil
	})
	if err != nil {
		return err
	}

	if len(d.buckets) == 0 {
		*d = emptyDirectory()
	}
	return d.loadChanges(ctx, db)
}

// loadChanges reads key_changes and adds each change to its bucket's pending list. Changes are numbered
// consecutively. Those that every bucket includes may have been deleted, but any other gap is damage.
func (d *directory) loadChanges(ctx context.Context, db database.Queryer) error {
	oldest, newest := changeRange(d.buckets)
	var changes block
	err := database.ForEachRow(ctx, db, sqlListChanges, func(row database.RowScanner) error {
		var lastChangeColumn int64
		if err := changes.scan(row, &lastChangeColumn); err != nil {
			return err
		}

		previousChange := changes.lastChange - uint64(len(changes.entries))
		followsGap := previousChange > max(oldest, d.lastChange)
		if lastChangeColumn != sqlInt(changes.lastChange) || followsGap {
			return errMissingChanges
		}
		d.addPending(&changes)
		d.lastChange = changes.lastChange
		return nil
	})
	if err == nil && d.lastChange < newest {
		return errMissingChanges
	}
	return err
}

// changeRange returns the lowest and the highest lastChange among buckets.
func changeRange(buckets []bucket) (oldest, newest uint64) {
	oldest = ^uint64(0)
	for i := range buckets {
		oldest = min(oldest, buckets[i].lastChange)
		newest = max(newest, buckets[i].lastChange)
	}
	return oldest, newest
}

// scan decodes the document in the last column of row, and stores the other columns in dest.
func (b *block) scan(row database.RowScanner, dest ...any) error {
	doc, err := row.ScanDoc(dest...)
	if err != nil {
		return err
	}
	return b.decode(doc)
}

func (d *directory) bucketOf(key Digest) *bucket {
	return &d.buckets[sort.Search(len(d.buckets), func(i int) bool { return d.buckets[i].lastPrefix >= key.prefix })]
}

// addPending distributes a row of key_changes to the buckets that do not include it yet.
func (d *directory) addPending(changes *block) {
	for rest := changes.entries; len(rest) > 0; {
		b := d.bucketOf(rest[0].Key)
		n := 1
		for n < len(rest) && b.covers(rest[n].Key) {
			n++
		}
		if b.lastChange < changes.lastChange {
			b.pending = upsert(b.pending, rest[:n])
		}
		rest = rest[n:]
	}
}

// ForEach checks the stored index and calls f for every key, in digest order. db must provide a
// consistent view of the database. f must not retain its argument.
func ForEach(ctx context.Context, db database.Queryer, f func(*Entry)) error {
	var dir directory
	if err := dir.load(ctx, db); err != nil {
		return err
	}

	var current block
	rest := dir.buckets
	visitBucket := func() {
		current.merge(rest[0].pending)
		for i := range current.entries {
			f(&current.entries[i])
		}
		rest = rest[1:]
	}
	// A new index has no rows for the query below to visit, but its only bucket may have pending changes.
	if !dir.hasBucketRows() {
		visitBucket()
	}

	err := database.ForEachRow(ctx, db, sqlAllBuckets, func(row database.RowScanner) error {
		if err := current.scan(row); err != nil {
			return err
		}
		if len(rest) == 0 || current.header != rest[0].header {
			return errBucketMismatch
		}
		visitBucket()
		return nil
	})
	if err == nil && len(rest) > 0 {
		return errBucketMismatch
	}
	return err
}

func sqlInt(n uint64) int64 { return int64(n) } // prefixes and change numbers have at most 63 bits
