package tables

import (
	"context"
	"database/sql/driver"
	"fmt"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// stateTable is the interface that Set uses to load and flush a table.
type stateTable interface {
	spec() *Spec
	// load reads the table's resident data at startup. It does nothing if all rows are loaded on
	// demand.
	load(ctx context.Context, st *database.DB) error
	// dirtyBytes estimates the size of the dirty rows. residentBytes estimates the size of the rows
	// that are permanently kept in memory, as opposed to cached.
	dirtyBytes() int
	residentBytes() int64

	// A flush calls the following methods in order:
	//   - takeDirty collects the dirty rows, while no log entry is being applied.
	//   - flushingCount counts the collected rows.
	//   - write stores the rows in SQLite.
	//   - markFlushed marks the rows as clean, after the commit.
	//   - releaseFlushed drops the references to the rows.
	takeDirty()
	flushingCount() int
	write(tx *database.Tx) error
	markFlushed()
	releaseFlushed()
}

// cachedTable implements stateTable for a table that has a row cache and is written one row at a
// time.
//
// To keep builds fast, refer to this generic type only through the stateTable interface. If the
// type were reachable through the fields of fsm.Machine, every package that imports fsm would
// compile its methods again. See package rowcache.
type cachedTable[K comparable, V any] struct {
	tableSpec       *Spec
	rowCache        *rowcache.Table[K, V]
	writer          rowEncoder[K, V]
	flushingChanges []rowcache.Change[K, V] // collected by the current flush
	// loadAllRowsFunc reads the whole table at startup. It is nil if rows are loaded on demand.
	loadAllRowsFunc func(context.Context, *database.DB) error
}

func (t *cachedTable[K, V]) spec() *Spec { return t.tableSpec }
func (t *cachedTable[K, V]) takeDirty() {
	t.flushingChanges = t.rowCache.TakeDirty(t.flushingChanges[:0])
}
func (t *cachedTable[K, V]) flushingCount() int { return len(t.flushingChanges) }
func (t *cachedTable[K, V]) markFlushed()       { t.rowCache.MarkFlushed(t.flushingChanges) }
func (t *cachedTable[K, V]) releaseFlushed()    { clear(t.flushingChanges) }

func (t *cachedTable[K, V]) write(tx *database.Tx) error {
	return writeChanges(tx, t.tableSpec, &t.writer, t.flushingChanges)
}

func (t *cachedTable[K, V]) load(ctx context.Context, st *database.DB) error {
	if t.loadAllRowsFunc == nil {
		return nil
	}
	return t.loadAllRowsFunc(ctx, st)
}

func (t *cachedTable[K, V]) dirtyBytes() int {
	_, bytes := t.rowCache.Stats.DirtyRowsAndBytes()
	return bytes
}

func (t *cachedTable[K, V]) residentBytes() int64 {
	if t.loadAllRowsFunc == nil {
		return 0
	}
	return t.rowCache.Stats.Bytes()
}

// newCachedTable returns the stateTable of a table whose rows are loaded on demand.
func newCachedTable[K comparable, V any](s *Spec, t *rowcache.Table[K, V], w rowEncoder[K, V]) stateTable {
	return &cachedTable[K, V]{tableSpec: s, rowCache: t, writer: w}
}

// newResidentTable creates a table that is kept entirely in memory. Each row consists of a string
// key and a document.
//
// The first argument points to a field of Set, in which newResidentTable stores the new row cache.
// The returned stateTable loads and flushes that cache.
func newResidentTable[V any, P record.DocumentPtr[V]](table **rowcache.Table[model.Key, V], s *Spec, e *tableEnv, size func(*V) int) stateTable {
	t := rowcache.New(rowcache.Config[model.Key, V]{Hash: e.hashKey, RowBytes: size})
	*table = t
	return &cachedTable[model.Key, V]{
		tableSpec: s, rowCache: t, writer: documentEncoder[model.Key, V, P](textKeyColumn),
		loadAllRowsFunc: func(ctx context.Context, st *database.DB) error {
			return loadDocs[V, P](ctx, st, s, func(key model.Key, row *V) { t.CacheIfAbsent(key, row) })
		},
	}
}

// loadDocs calls f for every row of a table that consists of a key and a document.
func loadDocs[V any, P record.DocumentPtr[V]](ctx context.Context, st *database.DB, s *Spec, f func(model.Key, *V)) error {
	return st.ForEachRow(ctx, s.SelectAllSQL(), func(r database.RowScanner) error {
		var key model.Key
		row, err := database.DecodeRow[V, P](r, &key)
		if err == nil {
			f(key, row)
		}
		return err
	})
}

// rowEncoder converts rows to SQL values for writeChanges.
type rowEncoder[K comparable, V any] struct {
	// keyColumns returns the primary key columns.
	keyColumns func(K) []driver.Value
	// appendValueColumns appends the remaining columns.
	appendValueColumns func(tx *database.Tx, columns []driver.Value, row *V) ([]driver.Value, error)
	// updateIndexes, if not nil, updates the retention indexes after the changes are written.
	updateIndexes func(*database.Tx, []rowcache.Change[K, V]) error
}

// documentEncoder returns the writer for rows that consist of a key and a document.
func documentEncoder[K comparable, V any, P record.DocumentPtr[V]](key func(K) []driver.Value) rowEncoder[K, V] {
	return rowEncoder[K, V]{keyColumns: key, appendValueColumns: func(tx *database.Tx, columns []driver.Value, row *V) ([]driver.Value, error) {
		doc, err := tx.EncodeWithChecksum(P(row))
		return append(columns, doc), err
	}}
}

// writeChanges inserts, replaces or deletes one row for each change.
func writeChanges[K comparable, V any](tx *database.Tx, s *Spec, w *rowEncoder[K, V], changes []rowcache.Change[K, V]) error {
	if len(changes) == 0 {
		return nil
	}
	putSQL, deleteSQL := s.putSQL(), s.deleteSQL()
	for _, c := range changes {
		columns := w.keyColumns(c.Key)
		if c.Row == nil {
			if err := tx.Exec(deleteSQL, columns...); err != nil {
				return err
			}
			continue
		}
		columns, err := w.appendValueColumns(tx, columns, c.Row)
		if err != nil {
			return fmt.Errorf("encode a row of %s: %w", s.Name, err)
		}
		if err := tx.Exec(putSQL, columns...); err != nil {
			return err
		}
	}
	if w.updateIndexes == nil {
		return nil
	}
	return w.updateIndexes(tx, changes)
}

// textKeyColumn and integerKeyColumn return a single-column key as a slice of SQL values. The slice
// has spare capacity, so that the document can be appended without another allocation.
func textKeyColumn(k model.Key) []driver.Value { return []driver.Value{string(k), nil}[:1] }
func integerKeyColumn(k int64) []driver.Value  { return []driver.Value{k, nil}[:1] }

// hashID hashes a sequential ID for a row cache.
func hashID[T ~int64 | ~uint64](id T) uint32 { return uint32(id) }

// RemoveWhere deletes the rows of a resident table for which match returns true.
func RemoveWhere[V any](r *rowcache.Table[model.Key, V], match func(*V) bool) {
	var keys []model.Key
	r.Each(func(k model.Key, x *V) {
		if match(x) {
			keys = append(keys, k)
		}
	})
	for _, k := range keys {
		r.Remove(k)
	}
}

// RemoveInNamespace deletes the rows of a resident table whose keys are in the given namespace.
func RemoveInNamespace[V any](r *rowcache.Table[model.Key, V], namespace string) {
	var keys []model.Key
	r.Each(func(k model.Key, _ *V) {
		if name, _ := k.Split(); name == namespace {
			keys = append(keys, k)
		}
	})
	for _, k := range keys {
		r.Remove(k)
	}
}
