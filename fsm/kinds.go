package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
)

// kind is one kind of rows: those of one table in SQLite, and what is of them in memory.
type kind struct {
	name string // of the table
	// key and value are its columns; those that are projected from a document are in
	// neither. No value means one column, doc.
	key, value string
	since      int // the version of the schema that brought the table
	// begin makes the part of an empty state that has the rows in memory.
	begin func(*state, *kind, *memory) rowKind
}

// kinds has all of them, in the order in which they are written and hashed. Whatever the
// machine does with rows it does with this table. Not in it are the events and the answers
// to requests, which are appended and trimmed and never change.
var kinds = [...]kind{
	{"jobs", "id", "", 1, beginJobs},
	{"keys", "key", "job, hash", 1, beginKeys},
	{"log_heads", "job, fence", "", 1, beginHeads},
	{"log_chunks", "id", "", 1, beginChunks},
	{"queues", "name", "", 1, beginQueues},
	{"agents", "id", "", 1, beginAgents},
	{"schedules", "name", "", schemaSchedules, beginSchedules},
	{"ticks", "schedule, seq", "", schemaSchedules, beginTicks},
	{"namespaces", "name", "", schemaNamespaces, func(s *state, k *kind, m *memory) rowKind { return resident(&s.namespaces, k, m, namespaceWeight) }},
	{"limits", "key", "", schemaPolicies, func(s *state, k *kind, m *memory) rowKind { return resident(&s.limits, k, m, limitWeight) }},
	{"rates", "key", "", schemaPolicies, func(s *state, k *kind, m *memory) rowKind { return resident(&s.rates, k, m, rateWeight) }},
	{"types", "name", "", schemaPolicies, func(s *state, k *kind, m *memory) rowKind { return resident(&s.types, k, m, typeWeight) }},
	{"settings", "name", "", schemaSettings, func(s *state, k *kind, m *memory) rowKind { return resident(&s.settings, k, m, settingsWeight) }},
	{"batches", "id", "namespace, state, parent, doc", schemaPolicies, beginBatches},
	{"operations", "name", "", schemaPolicies, func(s *state, k *kind, m *memory) rowKind { return resident(&s.operations, k, m, operationWeight) }},
	{"type_counts", "queue, type", "", schemaPolicies, beginTypes},
	{"error_groups", "name", "", schemaPolicies, beginErrorGroups},
	{"workflows", "name", "", schemaRuns, func(s *state, k *kind, m *memory) rowKind { return resident(&s.workflows, k, m, workflowWeight) }},
	{"workflow_versions", "name", "", schemaRuns, beginVersions},
	{"runs", "id", "namespace, workflow, state, parent, wake, key, acts, doc", schemaRuns, beginRuns},
	{"run_items", "run, step, item", "state, doc", schemaRuns, beginItems},
	{"twins", "name", "", schemaTwins, func(s *state, k *kind, m *memory) rowKind { return resident(&s.twins, k, m, twinWeight) }},
	{"sticky", "name", "", schemaPlacement, func(s *state, k *kind, m *memory) rowKind { return resident(&s.sticky, k, m, stickyWeight) }},
}

// memory is what kinds need of the machine for their rows in memory.
type memory struct {
	cfg    *Config
	load   loaders
	spread func(job.Key) uint32 // over the shards of a table
}

func (k *kind) about() *kind { return k }

// columns are those that make a row.
func (k *kind) columns() string {
	if k.value == "" {
		return k.key + ", doc"
	}
	return k.key + ", " + k.value
}

// allSQL reads all rows in the order of their keys.
func (k *kind) allSQL() string {
	return "SELECT " + k.columns() + " FROM " + k.name + " ORDER BY " + k.key
}

func (k *kind) putSQL() string {
	columns := k.columns()
	return "INSERT OR REPLACE INTO " + k.name + " (" + columns + ") VALUES (?" + strings.Repeat(", ?", strings.Count(columns, ",")) + ")"
}

func (k *kind) dropSQL() string {
	return "DELETE FROM " + k.name + " WHERE " + strings.ReplaceAll(k.key, ",", " = ? AND") + " = ?"
}

// rowKind is what the machine does with the rows of a kind.
type rowKind interface {
	about() *kind
	// load reads the rows that are resident, none for other kinds.
	load(ctx context.Context, st *store) error
	// unflushed is roughly how many bytes the dirty rows have, and stays how many the rows
	// that leave memory only when they are deleted.
	unflushed() int
	stays() int64

	// A flush calls these in order. take collects the dirty rows while apply is stopped, taken
	// counts them, write stores them in SQLite, wrote marks them clean after the commit, and
	// forget drops the references to them.
	take()
	taken() int
	write(st *store, f *flush) error
	wrote()
	forget()
}

// cachedRows is the rowKind of a table that has a row cache and is written one row at a time.
//
// Keep this type behind the rowKind interface. If a field of Machine could reach it, every
// importer of this package would compile its methods again (see package rowcache).
type cachedRows[K comparable, V any] struct {
	kind    *kind
	table   *rowcache.Table[K, V]
	writer  rowWriter[K, V]
	changes []rowcache.Change[K, V] // taken by the current flush
	// loadAll reads the whole table at startup. It is nil if rows are loaded on demand.
	loadAll func(context.Context, *store) error
}

func (r *cachedRows[K, V]) about() *kind { return r.kind }
func (r *cachedRows[K, V]) take()        { r.changes = r.table.TakeDirty(r.changes[:0], nil) }
func (r *cachedRows[K, V]) taken() int   { return len(r.changes) }
func (r *cachedRows[K, V]) wrote()       { r.table.Flushed(r.changes) }
func (r *cachedRows[K, V]) forget()      { clear(r.changes) }

func (r *cachedRows[K, V]) write(st *store, f *flush) error {
	return writeChanges(st, f, r.kind, &r.writer, r.changes)
}

func (r *cachedRows[K, V]) load(ctx context.Context, st *store) error {
	if r.loadAll == nil {
		return nil
	}
	return r.loadAll(ctx, st)
}

func (r *cachedRows[K, V]) unflushed() int {
	_, bytes := r.table.Stats.Dirty()
	return bytes
}

func (r *cachedRows[K, V]) stays() int64 {
	if r.loadAll == nil {
		return 0
	}
	return r.table.Stats.Bytes()
}

// cached returns the rowKind of a table whose rows are loaded on demand.
func cached[K comparable, V any](k *kind, t *rowcache.Table[K, V], w rowWriter[K, V]) rowKind {
	return &cachedRows[K, V]{kind: k, table: t, writer: w}
}

// resident creates a table of named documents that is entirely in memory, stores it in *table
// and returns its rowKind.
func resident[V any, P document[V]](table **rowcache.Table[job.Key, V], k *kind, m *memory, size func(*V) int) rowKind {
	t := rowcache.New(rowcache.Config[job.Key, V]{Hash: m.spread, Size: size})
	*table = t
	return &cachedRows[job.Key, V]{
		kind: k, table: t, writer: documents[job.Key, V, P](textKey),
		loadAll: func(ctx context.Context, st *store) error {
			return loadDocs[V, P](ctx, st, k, func(key job.Key, row *V) { t.Fill(key, row) })
		},
	}
}

// loadDocs calls f for every row of a table that consists of a key and a document.
func loadDocs[V any, P document[V]](ctx context.Context, st *store, k *kind, f func(job.Key, *V)) error {
	return st.each(ctx, k.allSQL(), func(r row) error {
		var key job.Key
		doc, err := r.scanDoc(&key)
		if err != nil {
			return err
		}
		row, err := decodeDoc[V, P](doc)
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
	value func(f *flush, columns []driver.Value, row *V) ([]driver.Value, error)
	// put and drop are prepared on first use, because an old schema may not have the table.
	put, drop *statement
}

// documents returns the writer for rows that consist of a key and a document.
func documents[K comparable, V any, P document[V]](key func(K) []driver.Value) rowWriter[K, V] {
	return rowWriter[K, V]{key: key, value: func(f *flush, columns []driver.Value, row *V) ([]driver.Value, error) {
		doc, err := f.encode(P(row))
		return append(columns, doc), err
	}}
}

// writeChanges inserts, replaces or deletes one row for each change.
func writeChanges[K comparable, V any](st *store, f *flush, k *kind, w *rowWriter[K, V], changes []rowcache.Change[K, V]) error {
	if len(changes) == 0 {
		return nil
	}
	if w.drop == nil {
		err := st.stmts.prepareAll(context.Background(), st.raw, []preparation{{&w.put, k.putSQL()}, {&w.drop, k.dropSQL()}})
		if err != nil {
			return err
		}
	}
	for _, c := range changes {
		columns := w.key(c.Key)
		if c.Row == nil {
			if err := w.drop.exec(columns...); err != nil {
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

// textKey and numberKey are the key of a kind that has it in one column, with room for the
// document.
func textKey(k job.Key) []driver.Value { return []driver.Value{string(k), nil}[:1] }
func numberKey(k int64) []driver.Value { return []driver.Value{k, nil}[:1] }
