package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/job"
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
	{"agents", "id", "", 1, resident(func(s *state, r *rows[job.Key, job.Agent]) { s.agents = r.orderedBy(job.Key.Compare) }, agentWeight)},
	{"schedules", "name", "", schemaSchedules, resident(func(s *state, r *rows[job.Key, job.Schedule]) { s.schedules = r.orderedBy(job.Key.Compare) }, scheduleWeight)},
	{"ticks", "schedule, seq", "", schemaSchedules, beginTicks},
	{"namespaces", "name", "", schemaNamespaces, resident(func(s *state, r *rows[job.Key, job.Namespace]) { s.namespaces = r }, namespaceWeight)},
	{"limits", "key", "", schemaPolicies, resident(func(s *state, r *rows[job.Key, job.Limit]) { s.limits = r }, limitWeight)},
	{"rates", "key", "", schemaPolicies, resident(func(s *state, r *rows[job.Key, rateRow]) { s.rates = r }, rateWeight)},
	{"types", "name", "", schemaPolicies, resident(func(s *state, r *rows[job.Key, job.Type]) { s.types = r }, typeWeight)},
	{"settings", "name", "", schemaSettings, resident(func(s *state, r *rows[job.Key, job.SettingsRow]) { s.settings = r }, settingsWeight)},
	{"batches", "id", "namespace, state, parent, doc", schemaPolicies, beginBatches},
	{"operations", "name", "", schemaPolicies, resident(func(s *state, r *rows[job.Key, job.Operation]) { s.operations = r }, operationWeight)},
	{"type_counts", "queue, type", "", schemaPolicies, beginTypes},
	{"error_groups", "name", "", schemaPolicies, beginErrorGroups},
	{"workflows", "name", "", schemaRuns, resident(func(s *state, r *rows[job.Key, job.Workflow]) { s.workflows = r }, workflowWeight)},
	{"workflow_versions", "name", "", schemaRuns, beginVersions},
	{"runs", "id", "namespace, workflow, state, parent, wake, key, acts, doc", schemaRuns, beginRuns},
	{"run_items", "run, step, item", "state, doc", schemaRuns, beginItems},
	{"twins", "name", "", schemaTwins, resident(func(s *state, r *rows[job.Key, job.Twin]) { s.twins = r }, twinWeight)},
	{"sticky", "name", "", schemaPlacement, resident(func(s *state, r *rows[job.Key, stickyRow]) { s.sticky = r }, stickyWeight)},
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

	// A flush takes the dirty rows while apply is kept out, writes what it has taken, says
	// that SQLite has it as of its generation, and forgets it. taken is how many rows.
	take()
	taken() int
	write(st *store, f *flush) error
	wrote(gen uint64)
	forget()
}

// overlay is a table in memory over one in SQLite, with the changes that a flush has
// taken out of it.
type overlay[K comparable, V any] struct {
	*kind
	*table[K, V]
	changes []change[K, V]
}

func (o *overlay[K, V]) load(context.Context, *store) error { return nil }
func (o *overlay[K, V]) unflushed() int                     { return o.bytes }
func (o *overlay[K, V]) stays() int64                       { return 0 }
func (o *overlay[K, V]) take()                              { o.changes = o.swap(o.changes[:0], nil) }
func (o *overlay[K, V]) taken() int                         { return len(o.changes) }
func (o *overlay[K, V]) wrote(gen uint64)                   { o.flushed(gen, o.changes) }
func (o *overlay[K, V]) forget()                            { clear(o.changes) }

// rows are those of a kind that is written row by row.
type rows[K comparable, V any] struct {
	overlay[K, V]
	writer   rowWriter[K, V]
	resident func(context.Context, *store) error // nil for a kind that is not
}

func (r *rows[K, V]) write(st *store, f *flush) error {
	return r.writer.write(st, f, r.kind, r.changes)
}

func (r *rows[K, V]) load(ctx context.Context, st *store) error {
	if r.resident == nil {
		return nil
	}
	return r.resident(ctx, st)
}

func (r *rows[K, V]) stays() int64 {
	if r.resident == nil {
		return 0
	}
	return r.held.Load()
}

// resident is for a kind whose rows are documents with a name, all of them in memory.
func resident[V any, P document[V]](set func(*state, *rows[job.Key, V]), weight func(*V) int) func(*state, *kind, *memory) rowKind {
	return func(s *state, k *kind, m *memory) rowKind {
		r := cached[job.Key, V, P](k, newTable(m.spread, weight, 0, nil), textKey)
		r.resident = func(ctx context.Context, st *store) error {
			return loadDocs[V, P](ctx, st, k, func(key job.Key, row *V) { r.fill(key, row) })
		}
		set(s, r)
		return r
	}
}

// cached makes the rows of a kind that are documents, of which t has some. key gives the
// columns of a key, with room for the document.
func cached[K comparable, V any, P document[V]](k *kind, t *table[K, V], key func(K) []driver.Value) *rows[K, V] {
	return &rows[K, V]{overlay: overlay[K, V]{kind: k, table: t}, writer: documents[K, V, P](key)}
}

// loadDocs calls f for every row of a kind that is a key and a document.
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

// rowWriter writes the rows of a kind one by one.
type rowWriter[K comparable, V any] struct {
	key func(K) []driver.Value
	// value appends the columns besides the key.
	value func(f *flush, columns []driver.Value, row *V) ([]driver.Value, error)
	// put and drop are prepared for the first row: an old schema may not have the table.
	put, drop *statement
}

// documents writes rows that are a key and a document.
func documents[K comparable, V any, P document[V]](key func(K) []driver.Value) rowWriter[K, V] {
	return rowWriter[K, V]{key: key, value: func(f *flush, columns []driver.Value, row *V) ([]driver.Value, error) {
		doc, err := f.encode(P(row))
		return append(columns, doc), err
	}}
}

func (w *rowWriter[K, V]) write(st *store, f *flush, k *kind, changes []change[K, V]) error {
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
		columns := w.key(c.key)
		if c.row == nil {
			if err := w.drop.exec(columns...); err != nil {
				return err
			}
			continue
		}
		columns, err := w.value(f, columns, c.row)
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
