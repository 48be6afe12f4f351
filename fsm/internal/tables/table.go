package tables

import (
	"context"
	"fmt"
	"hash/maphash"
	"sync"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// table holds the functions with which a Set loads and flushes one table. It has no type parameters,
// which keeps builds fast (see package rowcache).
type table struct {
	Spec
	// load, if not nil, reads the table's resident data at startup.
	load func(context.Context) error
	// checkResident, if not nil, decodes the documents that load would read, without keeping them.
	checkResident func(context.Context, database.Queryer) error
	// dirtyBytes estimates the size of the rows that no flush has collected yet.
	dirtyBytes func() int

	// A flush calls these in order. takeDirty collects the dirty rows between two log entries and
	// returns their number. markFlushed, if not nil, is called after the commit.
	takeDirty   func() int
	write       func(*database.Tx) error
	markFlushed func()
}

// storage describes how the rows of a table are stored. Spec and key are required.
type storage[K comparable, V any] struct {
	Spec
	// key and index return the values of the Spec's columns.
	key      func(K) []any
	index    func(*V) []any
	compress bool
	// afterWrite updates other tables in the same transaction.
	afterWrite func(*database.Tx, []rowcache.Change[K, V]) error
	load       func(context.Context) error
}

// Named is a table whose rows have names.
type Named[V any] = *rowcache.Table[model.Key, V]

func nameKey(k model.Key) []any  { return []any{string(k)} }
func idKey[T ~int64](id T) []any { return []any{int64(id)} }

// addCache adds a table whose rows are in a row cache. If cfg.MaxRows is 0, no row is ever evicted, and
// store.load must read them all at startup. Otherwise, a row that is not cached is read on demand.
func addCache[K comparable, V any, P record.DocumentPtr[V]](
	s *Set, store storage[K, V], cfg rowcache.Config[K, V],
) *rowcache.Table[K, V] {
	var checkResident func(context.Context, database.Queryer) error
	if cfg.MaxRows == 0 {
		checkResident = decodeAll[V, P]("SELECT doc FROM " + store.Name)
	} else {
		query := store.byKeySQL("SELECT doc")
		cfg.Load = func(ctx context.Context, key K) (*V, error) {
			row, err := database.LookupDoc[V, P](ctx, s.db, query, store.key(key)...)
			if err != nil {
				err = fmt.Errorf("read row %v of %s: %w", key, store.Name, err)
			}
			return row, err
		}
	}

	rows := rowcache.New(cfg)
	var flushing []rowcache.Change[K, V]
	s.add(table{
		Spec:          store.Spec,
		load:          store.load,
		checkResident: checkResident,
		dirtyBytes:    rows.Stats.DirtyBytes,
		takeDirty: func() int {
			flushing = rows.TakeDirty(flushing[:0])
			return len(flushing)
		},
		write: func(tx *database.Tx) error { return writeChanges[K, V, P](tx, store, flushing) },
		markFlushed: func() {
			rows.MarkFlushed(flushing)
			clear(flushing)
		},
	})
	return rows
}

// decodeAll returns a function that decodes and discards the documents that a query selects.
func decodeAll[V any, P record.DocumentPtr[V]](query string) func(context.Context, database.Queryer) error {
	return func(ctx context.Context, q database.Queryer) error {
		return database.ForEachRow(ctx, q, query, func(r database.RowScanner) error {
			_, err := database.DecodeRow[V, P](r)
			return err
		})
	}
}

// resident adds a table that is kept entirely in memory, and whose key is a name.
func resident[V any, P record.DocumentPtr[V]](s *Set, name string) (rows Named[V]) {
	store := storage[model.Key, V]{
		Spec: Spec{Name: name, KeyColumns: "name"},
		key:  nameKey,
		load: func(ctx context.Context) error {
			return database.EachNamedDoc[V, P](ctx, s.db.ScanPool, name, func(key model.Key, row *V) error {
				rows.CacheIfAbsent(key, row)
				return nil
			})
		},
	}

	rows = addCache[model.Key, V, P](s, store, rowcache.Config[model.Key, V]{Hash: hashKey, RowBytes: RowBytes[V, P]})
	addBytes := s.newResidentCounter(name)
	rows.Observe(func(_ model.Key, _, _ *V, growth int) { addBytes(growth) })
	countRows(rows)
	return rows
}

// countRows sets the Len and LenInNamespace functions of an empty table.
func countRows[V any](rows Named[V]) {
	var mu sync.Mutex
	total, byNamespace := 0, map[string]int{}
	rows.Observe(func(key model.Key, old, next *V, _ int) {
		if (old == nil) == (next == nil) {
			return
		}
		change := 1
		if next == nil {
			change = -1
		}

		mu.Lock()
		defer mu.Unlock()
		namespace, _ := key.Split()
		total += change
		byNamespace[namespace] += change
		if byNamespace[namespace] == 0 {
			delete(byNamespace, namespace)
		}
	})

	rows.Len = func() int {
		mu.Lock()
		defer mu.Unlock()
		return total
	}
	rows.LenInNamespace = func(namespace string) int {
		mu.Lock()
		defer mu.Unlock()
		return byNamespace[namespace]
	}
}

// RowBytes estimates the memory that a row uses.
func RowBytes[V any, P record.DocumentPtr[V]](row *V) int {
	const overheadBytes, minAlertBytes = 200, 64 << 10
	size := overheadBytes + P(row).Msgsize()
	if _, ok := any(row).(*model.Alert); ok {
		// An alert's state grows later, and no quota may block that. Charge for a large state from the start.
		return max(size, minAlertBytes)
	}
	return size
}

// OperationSize estimates the memory of an operation. The result decides which operations are evicted,
// so it must be the same on all nodes.
func OperationSize(o *model.Operation) int {
	textBytes := len(o.Filter) + len(o.Reason) + len(o.Error) + len(o.Set.Payload) + len(o.Set.PayloadBytes)
	const baseBytes, idBytes, errorBytes = 500, 8, 300
	return baseBytes + textBytes + idBytes*len(o.JobsToRevisit) + errorBytes*len(o.Errors)
}

// writeChanges inserts, replaces or deletes one row for each change.
func writeChanges[K comparable, V any, P record.DocumentPtr[V]](
	tx *database.Tx, store storage[K, V], changes []rowcache.Change[K, V],
) error {
	if len(changes) == 0 {
		return nil
	}

	putSQL, deleteSQL := store.putSQL(), store.byKeySQL("DELETE")
	for _, change := range changes {
		query, columns := deleteSQL, store.key(change.Key)
		if change.Row != nil {
			doc, err := tx.Encode(P(change.Row))
			if err != nil {
				return fmt.Errorf("encode a row of %s: %w", store.Name, err)
			}
			if store.compress {
				doc = record.CompressDoc(doc)
			}
			if store.index != nil {
				columns = append(columns, store.index(change.Row)...)
			}
			query = putSQL
			columns = append(columns, record.AppendChecksum(doc))
		}
		if err := tx.Exec(query, columns...); err != nil {
			return err
		}
	}

	if store.afterWrite == nil {
		return nil
	}
	return store.afterWrite(tx, changes)
}

// hashSeed may be random, because it affects only the layout in memory.
var hashSeed = maphash.MakeSeed()

func hashKey(k model.Key) uint32 { return uint32(maphash.String(hashSeed, string(k))) }

// hashID hashes a sequential ID for a row cache.
func hashID[T ~int64 | ~uint64](id T) uint32 { return uint32(id) }

// RemoveWhere deletes the rows of a resident table for which match returns true.
func RemoveWhere[V any](rows Named[V], match func(*V) bool) {
	var keys []model.Key
	rows.Each(func(k model.Key, row *V) {
		if match(row) {
			keys = append(keys, k)
		}
	})
	for _, k := range keys {
		rows.Remove(k)
	}
}

// RemoveInNamespace deletes the rows of a resident table whose keys are in the given namespace.
func RemoveInNamespace[V any](rows Named[V], namespace string) {
	var keys []model.Key
	rows.Each(func(k model.Key, _ *V) {
		if name, _ := k.Split(); name == namespace {
			keys = append(keys, k)
		}
	})
	for _, k := range keys {
		rows.Remove(k)
	}
}

// uncached adds a table that keeps only its unflushed rows in memory.
func uncached[K comparable, V any, P record.DocumentPtr[V]](s *Set, store storage[K, V]) *rowcache.Table[K, V] {
	return addCache[K, V, P](s, store, rowcache.Config[K, V]{
		Hash:     func(k K) uint32 { return uint32(maphash.Comparable(hashSeed, k)) },
		RowBytes: RowBytes[V, P],
		MaxRows:  1,
		MaxBytes: 1,
	})
}
