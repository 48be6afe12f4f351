package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// tableSpec is one kind of rows: those of one table in SQLite, and what is of them in memory.
type tableSpec struct {
	name string // of the table
	// keyColumns and value are its columns; those that are projected from a document are in
	// neither. No value means one column, doc.
	keyColumns, valueColumns string
	sinceVersion             int // the version of the schema that brought the table
	// newTable makes the part of an empty state that has the rows in memory.
	newTable func(*state, *tableSpec, *tableEnv) stateTable
}

// tableSpecs has all of them, in the order in which they are written and hashed. Whatever the
// machine does with rows it does with this table. Not in it are the events and the answers
// to requests, which are appended and trimmed and never change.
var tableSpecs = [...]tableSpec{
	{"jobs", "id", "", 1, newJobTable},
	{"keys", "key", "job, hash", 1, newKeyTable},
	{"log_heads", "job, fence", "", 1, newLogHeadTable},
	{"log_chunks", "id", "", 1, newLogChunkTable},
	{"queues", "name", "", 1, attachQueueTable},
	{"agents", "id", "", 1, newAgentTable},
	{"schedules", "name", "", schema.Schedules, newScheduleTable},
	{"ticks", "schedule, seq", "", schema.Schedules, newTickTable},
	{"namespaces", "name", "", schema.Namespaces, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.namespaces, k, m, namespaceSize)
	}},
	{"limits", "key", "", schema.Policies, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.limits, k, m, limitSize)
	}},
	{"rates", "key", "", schema.Policies, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.rates, k, m, rateSize)
	}},
	{"types", "name", "", schema.Policies, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.types, k, m, jobTypeSize)
	}},
	{"settings", "name", "", schema.Settings, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.settings, k, m, settingsSize)
	}},
	{"batches", "id", "namespace, state, parent, doc", schema.Policies, newBatchTable},
	{"operations", "name", "", schema.Policies, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.operations, k, m, operationSize)
	}},
	{"type_counts", "queue, type", "", schema.Policies, newTypeCountTable},
	{"error_groups", "name", "", schema.Policies, newErrorGroupTable},
	{"workflows", "name", "", schema.Runs, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.workflows, k, m, workflowSize)
	}},
	{"workflow_versions", "name", "", schema.Runs, newWorkflowVersionTable},
	{"runs", "id", "namespace, workflow, state, parent, wake, key, acts, doc", schema.Runs, newRunTable},
	{"run_items", "run, step, item", "state, doc", schema.Runs, newRunItemTable},
	{"twins", "name", "", schema.Twins, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.twins, k, m, twinSize)
	}},
	{"sticky", "name", "", schema.Placement, func(s *state, k *tableSpec, m *tableEnv) stateTable {
		return newResidentTable(&s.sticky, k, m, stickySize)
	}},
}

// tableEnv is what kinds need of the machine for their rows in memory.
type tableEnv struct {
	cfg     *Config
	load    rowLoaders
	hashKey func(job.Key) uint32 // over the shards of a table
}

func (k *tableSpec) spec() *tableSpec { return k }

// columns are those that make a row.
func (k *tableSpec) columns() string {
	if k.valueColumns == "" {
		return k.keyColumns + ", doc"
	}
	return k.keyColumns + ", " + k.valueColumns
}

// selectAllSQL reads all rows in the order of their keys.
func (k *tableSpec) selectAllSQL() string {
	return "SELECT " + k.columns() + " FROM " + k.name + " ORDER BY " + k.keyColumns
}

func (k *tableSpec) putSQL() string {
	columns := k.columns()
	return "INSERT OR REPLACE INTO " + k.name + " (" + columns + ") VALUES (?" + strings.Repeat(", ?", strings.Count(columns, ",")) + ")"
}

func (k *tableSpec) deleteSQL() string {
	return "DELETE FROM " + k.name + " WHERE " + strings.ReplaceAll(k.keyColumns, ",", " = ? AND") + " = ?"
}

// stateTable is what the machine does with the rows of a kind.
type stateTable interface {
	spec() *tableSpec
	// load reads the rows that are resident, none for other kinds.
	load(ctx context.Context, st *store) error
	// dirtyBytes is roughly how many bytes the dirty rows have, and stays how many the rows
	// that leave memory only when they are deleted.
	dirtyBytes() int
	residentBytes() int64

	// A flush calls these in order. take collects the dirty rows while apply is stopped, taken
	// counts them, write stores them in SQLite, wrote marks them clean after the commit, and
	// forget drops the references to them.
	takeDirty()
	takenCount() int
	write(st *store, f *flushBatch) error
	markFlushed()
	releaseTaken()
}

// cachedTable is the stateTable of a table that has a row cache and is written one row at a time.
//
// Keep this type behind the stateTable interface. If a field of Machine could reach it, every
// importer of this package would compile its methods again (see package rowcache).
type cachedTable[K comparable, V any] struct {
	tableSpec *tableSpec
	table     *rowcache.Table[K, V]
	writer    rowWriter[K, V]
	changes   []rowcache.Change[K, V] // taken by the current flush
	// loadAll reads the whole table at startup. It is nil if rows are loaded on demand.
	loadAll func(context.Context, *store) error
}

func (r *cachedTable[K, V]) spec() *tableSpec { return r.tableSpec }
func (r *cachedTable[K, V]) takeDirty()       { r.changes = r.table.TakeDirty(r.changes[:0], nil) }
func (r *cachedTable[K, V]) takenCount() int  { return len(r.changes) }
func (r *cachedTable[K, V]) markFlushed()     { r.table.Flushed(r.changes) }
func (r *cachedTable[K, V]) releaseTaken()    { clear(r.changes) }

func (r *cachedTable[K, V]) write(st *store, f *flushBatch) error {
	return writeChanges(st, f, r.tableSpec, &r.writer, r.changes)
}

func (r *cachedTable[K, V]) load(ctx context.Context, st *store) error {
	if r.loadAll == nil {
		return nil
	}
	return r.loadAll(ctx, st)
}

func (r *cachedTable[K, V]) dirtyBytes() int {
	_, bytes := r.table.Stats.Dirty()
	return bytes
}

func (r *cachedTable[K, V]) residentBytes() int64 {
	if r.loadAll == nil {
		return 0
	}
	return r.table.Stats.Bytes()
}

// newCachedTable returns the stateTable of a table whose rows are loaded on demand.
func newCachedTable[K comparable, V any](k *tableSpec, t *rowcache.Table[K, V], w rowWriter[K, V]) stateTable {
	return &cachedTable[K, V]{tableSpec: k, table: t, writer: w}
}

// newResidentTable creates a table of named documents that is entirely in memory, stores it in *table
// and returns its stateTable.
func newResidentTable[V any, P record.Document[V]](table **rowcache.Table[job.Key, V], k *tableSpec, m *tableEnv, size func(*V) int) stateTable {
	t := rowcache.New(rowcache.Config[job.Key, V]{Hash: m.hashKey, Size: size})
	*table = t
	return &cachedTable[job.Key, V]{
		tableSpec: k, table: t, writer: documentWriter[job.Key, V, P](textKey),
		loadAll: func(ctx context.Context, st *store) error {
			return loadDocs[V, P](ctx, st, k, func(key job.Key, row *V) { t.Fill(key, row) })
		},
	}
}

// loadDocs calls f for every row of a table that consists of a key and a document.
func loadDocs[V any, P record.Document[V]](ctx context.Context, st *store, k *tableSpec, f func(job.Key, *V)) error {
	return st.eachRow(ctx, k.selectAllSQL(), func(r resultRow) error {
		var key job.Key
		doc, err := r.scanDoc(&key)
		if err != nil {
			return err
		}
		row, err := record.DecodeDoc[V, P](doc)
		if err == nil {
			f(key, row)
		}
		return err
	})
}

// rowWriter converts rows to SQL values for writeChanges.
type rowWriter[K comparable, V any] struct {
	// key returns the primary key columns.
	key func(K) []driver.Value
	// value appends the remaining columns.
	value func(f *flushBatch, columns []driver.Value, row *V) ([]driver.Value, error)
	// put and drop are prepared on first use, because an old schema may not have the table.
	put, delete *statement
}

// documentWriter returns the writer for rows that consist of a key and a document.
func documentWriter[K comparable, V any, P record.Document[V]](key func(K) []driver.Value) rowWriter[K, V] {
	return rowWriter[K, V]{key: key, value: func(f *flushBatch, columns []driver.Value, row *V) ([]driver.Value, error) {
		doc, err := f.encode(P(row))
		return append(columns, doc), err
	}}
}

// writeChanges inserts, replaces or deletes one row for each change.
func writeChanges[K comparable, V any](st *store, f *flushBatch, k *tableSpec, w *rowWriter[K, V], changes []rowcache.Change[K, V]) error {
	if len(changes) == 0 {
		return nil
	}
	if w.delete == nil {
		err := st.stmts.prepareAll(context.Background(), st.raw, []statementSpec{{&w.put, k.putSQL()}, {&w.delete, k.deleteSQL()}})
		if err != nil {
			return err
		}
	}
	for _, c := range changes {
		columns := w.key(c.Key)
		if c.Row == nil {
			if err := w.delete.exec(columns...); err != nil {
				return err
			}
			continue
		}
		columns, err := w.value(f, columns, c.Row)
		if err != nil {
			return fmt.Errorf("encode a row of %s: %w", k.name, err)
		}
		if err := w.put.exec(columns...); err != nil {
			return err
		}
	}
	return nil
}

// textKey and integerKey are the key of a kind that has it in one column, with room for the
// document.
func textKey(k job.Key) []driver.Value  { return []driver.Value{string(k), nil}[:1] }
func integerKey(k int64) []driver.Value { return []driver.Value{k, nil}[:1] }
