package keyindex

import (
	"database/sql/driver"
	"slices"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

const (
	sqlAddChanges    = "INSERT INTO key_changes (last_change, doc) VALUES (?, ?)"
	sqlTrimChanges   = "DELETE FROM key_changes WHERE last_change < ?" // keeps the newest row, which loadChanges expects
	sqlReadBuckets   = "SELECT CAST(doc AS BLOB) FROM key_buckets WHERE first_prefix BETWEEN ? AND ? ORDER BY first_prefix"
	sqlDeleteBuckets = "DELETE FROM key_buckets WHERE first_prefix BETWEEN ? AND ?"
	sqlAddBucket     = "INSERT INTO key_buckets (first_prefix, last_change, doc) VALUES (?, ?, ?)"
)

const (
	// blockEntries is the number of entries that fill two 4 KiB pages.
	blockEntries = 253
	// bucketsPerRewrite is the number of adjacent buckets that are rewritten together. Redistributing
	// their entries keeps the buckets nearly full.
	bucketsPerRewrite = 32
	// changesPerBucket is the average number of changes that a bucket accumulates between rewrites, so
	// each change costs about four rewritten entries. Under a low memory limit, buckets are rewritten
	// after as few as minChangesPerBucket changes.
	changesPerBucket    = 64
	minChangesPerBucket = 2
	// minRotationChanges keeps a small index from being rewritten constantly.
	minRotationChanges = 1 << 16
)

// rotation tracks the progress of rewriting all buckets in order.
type rotation struct {
	next   int // the first bucket to rewrite
	credit int // changes that have not been spent on a rewrite yet

	// The current flush replaces replacedCount buckets, starting at next.
	replacedCount int
	replacements  []bucket
}

// resumeRotation continues at the bucket that was rewritten longest ago.
func resumeRotation(d *directory) rotation {
	_, newest := changeRange(d.buckets)
	r := rotation{credit: int(sqlInt(d.lastChange - newest))}
	for i := 1; i < len(d.buckets); i++ {
		if d.buckets[i].lastChange < d.buckets[i-1].lastChange {
			r.next = i
		}
	}
	return r
}

// rotationChanges returns the length of a rotation, measured in key changes. A rotation rewrites
// every bucket once.
func (x *Index) rotationChanges() int {
	preferred := max(minRotationChanges, changesPerBucket*len(x.buckets))
	return max(min(preferred, x.maxBytes/2/entrySize), minChangesPerBucket*len(x.buckets))
}

// TakeDirty collects the changes for Write and returns their number.
func (x *Index) TakeDirty() int {
	x.mu.Lock()
	defer x.mu.Unlock()

	x.flushing = x.dirty
	x.dirty = changeSet{}
	return len(x.flushing.entries)
}

// Write stores the collected changes, and rewrites a proportional number of buckets.
func (x *Index) Write(tx *database.Tx) error {
	if len(x.flushing.entries) == 0 {
		return nil
	}

	changes := slices.Clone(x.flushing.entries)
	slices.SortFunc(changes, func(a, b Entry) int { return a.Key.compare(b.Key) })
	w := writer{tx: tx, lastChange: x.lastChange}
	for entries := range slices.Chunk(changes, blockEntries) {
		w.lastChange += uint64(len(entries))
		row := block{header: header{lastPrefix: maxPrefix, lastChange: w.lastChange}, entries: entries}
		w.doc = row.encode(w.doc)
		if err := tx.Exec(sqlAddChanges, sqlInt(w.lastChange), w.doc); err != nil {
			return err
		}

		x.mu.Lock()
		x.addPending(&row)
		x.mu.Unlock()
	}
	return x.advanceRotation(&w, len(changes))
}

// advanceRotation rewrites the buckets that are due. Each change earns one unit of credit, and each bucket
// costs an equal share of the rotation's length, which spreads the rewrites evenly over the flushes.
func (x *Index) advanceRotation(w *writer, changeCount int) error {
	rot := &x.rotation
	rotationLength := x.rotationChanges()
	rot.credit = min(rot.credit+changeCount, rotationLength)
	for group := range slices.Chunk(x.buckets[rot.next:], bucketsPerRewrite) {
		cost := rotationLength / len(x.buckets) * len(group)
		if rot.credit < cost {
			break
		}

		if err := w.takeBuckets(group); err != nil {
			return err
		}
		added, err := w.addBuckets(group[0].firstPrefix, group[len(group)-1].lastPrefix)
		if err != nil {
			return err
		}

		rot.credit -= cost
		rot.replacedCount += len(group)
		rot.replacements = append(rot.replacements, added...)
	}

	if rot.replacedCount == 0 {
		return nil
	}

	// Delete the changes that every bucket now includes. The rewritten buckets include all of them.
	oldestBefore, _ := changeRange(x.buckets[:rot.next])
	oldestAfter, _ := changeRange(x.buckets[rot.next+rot.replacedCount:])
	return w.tx.Exec(sqlTrimChanges, sqlInt(min(oldestBefore, oldestAfter, w.lastChange)))
}

// MarkFlushed switches to the rewritten buckets. Call it after the transaction has committed.
func (x *Index) MarkFlushed() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.lastChange += uint64(len(x.flushing.entries))
	x.flushing = changeSet{}

	rot := &x.rotation
	if rot.replacedCount == 0 {
		return
	}

	// The replacements were built with filters. Keep as many of those as the memory limit allows.
	for i := range rot.replacedCount {
		if x.buckets[rot.next+i].filter != nil {
			x.filterCount--
		}
	}
	x.buckets = slices.Replace(x.buckets, rot.next, rot.next+rot.replacedCount, rot.replacements...)
	for i := range rot.replacements {
		if x.filterCount < x.maxFilters() {
			x.filterCount++
		} else {
			x.buckets[rot.next+i].filter = nil
		}
	}

	*rot = rotation{next: (rot.next + len(rot.replacements)) % len(x.buckets), credit: rot.credit}
}

// writer rewrites buckets in one transaction.
type writer struct {
	tx         *database.Tx
	lastChange uint64
	entries    []Entry // passed from takeBuckets to addBuckets
	doc        []byte
}

// takeBuckets reads adjacent buckets, applies their pending changes and deletes their rows.
func (w *writer) takeBuckets(group []bucket) error {
	var row block
	if group[0].lastChange == 0 { // the only bucket of a new index has no row yet
		row.merge(group[0].pending)
		w.entries = row.entries
		return nil
	}

	w.entries = w.entries[:0]
	first, last := sqlInt(group[0].firstPrefix), sqlInt(group[len(group)-1].lastPrefix)
	err := w.tx.Query(sqlReadBuckets, []int64{first, last}, func(values []driver.Value) error {
		sealed, _ := values[0].([]byte)
		doc, err := record.VerifyChecksum(sealed)
		if err != nil {
			return err
		}
		if err := row.decode(doc); err != nil {
			return err
		}
		if len(group) == 0 || row.header != group[0].header {
			return errBucketMismatch
		}

		row.merge(group[0].pending)
		w.entries = append(w.entries, row.entries...)
		group = group[1:]
		return nil
	})
	if err != nil {
		return err
	}
	if len(group) > 0 {
		return errBucketMismatch
	}
	return w.tx.Exec(sqlDeleteBuckets, first, last)
}

// addBuckets stores w.entries in one or more buckets that cover the given range.
func (w *writer) addBuckets(firstPrefix, lastPrefix uint64) ([]bucket, error) {
	var added []bucket
	for rest := w.entries; len(rest) > 0 || len(added) == 0; {
		n := min(len(rest), blockEntries)
		for n < len(rest) && rest[n].Key.prefix == rest[n-1].Key.prefix {
			n++ // a prefix belongs to only one bucket
		}

		row := block{
			header:  header{firstPrefix: firstPrefix, lastPrefix: lastPrefix, lastChange: w.lastChange},
			entries: rest[:n],
		}
		rest = rest[n:]
		if len(rest) > 0 {
			firstPrefix = rest[0].Key.prefix
			row.lastPrefix = firstPrefix - 1
		}

		w.doc = row.encode(w.doc)
		if err := w.tx.Exec(sqlAddBucket, sqlInt(row.firstPrefix), sqlInt(row.lastChange), w.doc); err != nil {
			return nil, err
		}
		added = append(added, bucket{header: row.header, filter: newFilter(row.entries)})
	}
	return added, nil
}
