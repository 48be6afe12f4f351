package fsm_test

import (
	"database/sql"
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// rowMutator makes random changes to the rows of a backup.
type rowMutator struct {
	t   *testing.T
	rng *rand.Rand
	db  *sql.DB
}

// mutableTables lists the tables and columns that rowMutator may change. The first column
// identifies the row.
var mutableTables = []struct {
	table   string
	columns []string
}{
	{"jobs", []string{"id", "state", "place", "priority", "ready_at", "keyed", "agent", "doc"}},
	{"segments", []string{"id", "last", "created_to", "finished_from", "due", "queues", "types", "doc"}},
	{"key_changes", []string{"last_change", "doc"}},
	{"log_heads", []string{"job", "fence", "doc"}},
	{"log_chunks", []string{"id", "doc"}},
	{"queues", []string{"name", "doc"}},
	{"agents", []string{"id", "doc"}},
	{"requests", []string{"idx", "doc"}},
	{"feed", []string{"idx", "doc"}},
	{"schedules", []string{"name", "doc"}},
	{"ticks", []string{"schedule", "seq", "doc"}},
	{"settings", []string{"name", "doc"}},
	{"operations", []string{"name", "doc"}},
	{"type_counts", []string{"queue", "type", "doc"}},
	{"error_groups", []string{"name", "doc"}},
	{"result_logs", []string{"name", "doc"}},
	{"history", []string{"step", "seq", "namespace", "type", "queue", "schedule", "activity", "doc"}},
	{"history_periods", []string{"step", "seq", "doc"}},
	{"meta", []string{"applied_index", "applied_term", "last_time", "last_id", "last_chunk", "cluster_id", "feed_trimmed", "feed_bytes", "marker_index", "conf"}},
	{"backup", []string{"made_at", "cluster_id", "applied_index", "applied_term", "version"}},
}

// boundaryNumber returns a random number that is likely to be a boundary value.
func (m *rowMutator) boundaryNumber() int64 {
	list := []int64{0, 1, -1, 2, 5, 9, 10, 200, 255, 1 << 31, 1<<32 - 1, 1 << 47, 1 << 62, 1<<63 - 1, -1 << 63}
	if m.rng.IntN(3) == 0 {
		return m.rng.Int64N(1000)
	}
	return list[m.rng.IntN(len(list))]
}

// randomColumnValue returns a random NULL, blob, string or integer.
func (m *rowMutator) randomColumnValue() any {
	switch m.rng.IntN(6) {
	case 0:
		return nil
	case 1:
		return []byte("queue-1")
	case 2:
		return []string{"", "queue-1", "agent-1", "every", "k1", "x/../y", "\xff"}[m.rng.IntN(7)]
	default:
		return m.boundaryNumber()
	}
}

// mutateRandomRow changes one row of a random table and returns a description of the change. A
// change that violates an SQLite constraint has no effect.
func (m *rowMutator) mutateRandomRow() string {
	x := mutableTables[m.rng.IntN(len(mutableTables))]
	column := x.columns[m.rng.IntN(len(x.columns))]
	key := x.columns[0]
	where := fmt.Sprintf("(%s) = (SELECT %[1]s FROM %s ORDER BY random() LIMIT 1)", key, x.table)
	run := func(query string, args ...any) string {
		_, err := m.db.ExecContext(m.t.Context(), query, args...)
		return fmt.Sprintf("%s %v: %v", query, args, err)
	}
	switch kind := m.rng.IntN(8); {
	case kind == 0:
		return run("DELETE FROM " + x.table + " WHERE " + where)
	case kind == 1:
		return run(fmt.Sprintf("UPDATE %s SET %s = (SELECT %[2]s FROM %[1]s ORDER BY random() LIMIT 1) WHERE %s", x.table, column, where))
	case column == "doc":
		var id any
		var sealed []byte
		if err := m.db.QueryRowContext(m.t.Context(), fmt.Sprintf("SELECT %s, doc FROM %s ORDER BY random() LIMIT 1", key, x.table)).Scan(&id, &sealed); err != nil {
			return err.Error()
		}
		doc := m.mutateDocument(sealed[:len(sealed)-record.ChecksumSize])
		run(fmt.Sprintf("UPDATE %s SET doc = ? WHERE %s = ?", x.table, key), record.AppendChecksum(doc), id)
		return fmt.Sprintf("%s row %v changed to %s", x.table, id, hex.EncodeToString(doc))
	default:
		return run(fmt.Sprintf("UPDATE %s SET %s = ? WHERE %s", x.table, column, where), m.randomColumnValue())
	}
}

// mutateDocument replaces one value in a MessagePack document, or flips some of its bits.
func (m *rowMutator) mutateDocument(doc []byte) []byte {
	if tree, rest, err := msgp.ReadIntfBytes(doc); err == nil && len(rest) == 0 && m.rng.IntN(4) > 0 {
		leaves := 0
		m.replaceValues(tree, func(any) any { leaves++; return nil })
		chosen := m.rng.IntN(max(1, leaves))
		tree = m.replaceValues(tree, func(any) any {
			if chosen--; chosen == -1 {
				return m.randomColumnValue()
			}
			return nil
		})
		if b, err := msgp.AppendIntf(nil, tree); err == nil {
			return b
		}
	}
	b := append([]byte(nil), doc...)
	for range 1 + m.rng.IntN(3) {
		if len(b) > 0 {
			b[m.rng.IntN(len(b))] ^= 1 << m.rng.IntN(8)
		}
	}
	return b
}

// replaceValues calls f for every value in x, recursively. If f returns a non-nil result, that
// result replaces the value.
func (m *rowMutator) replaceValues(x any, f func(any) any) any {
	switch x := x.(type) {
	case map[string]any:
		for _, k := range slices.Sorted(maps.Keys(x)) {
			x[k] = m.replaceValues(x[k], f)
		}
	case []any:
		for i := range x {
			x[i] = m.replaceValues(x[i], f)
		}
	}
	if y := f(x); y != nil {
		return y
	}
	return x
}

// backupFuzzIterations returns the number of corrupted backups to test: ORRERY_BACKUP_TRIES if set,
// otherwise n.
func backupFuzzIterations(t *testing.T, n int) int {
	t.Helper()
	if x, err := strconv.Atoi(os.Getenv("ORRERY_BACKUP_TRIES")); err == nil {
		return x
	}
	return n
}

// This test modifies random rows of a backup and recomputes its checksum. The backup may be
// rejected. If it is accepted, the restored database must open and run jobs. It must also pass
// verification, unless the restore reported corrupt jobs.
func TestRandomlyAlteredBackups(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	n := backupFuzzIterations(t, testenv.NormalOrLong(4, 60))
	s := testenv.NormalOrLong(1, rand.Uint64())
	t.Logf("seed %d", s)
	h := populatedHarness(t, s)
	content, err := os.ReadFile(h.WriteBackupFile())
	if err != nil {
		t.Fatal(err)
	}
	random := rand.New(rand.NewPCG(s, 0))
	rejected, restored := 0, 0
	for i := range n {
		var mutations []string
		path := machinetest.AlteredBackup(t, content, func(db *sql.DB) {
			m := &rowMutator{t: t, rng: random, db: db}
			for range 1 + random.IntN(2) {
				mutations = append(mutations, m.mutateRandomRow())
			}
		})
		// The subtest recovers from panics so that it can log the mutations that caused them. A
		// crash would lose that information.
		ok := t.Run(fmt.Sprint(i), func(t *testing.T) {
			defer func() {
				if r := recover(); r != nil {
					t.Errorf("panic: %v", r)
				}
				if t.Failed() {
					t.Logf("mutations: %q", mutations)
				}
			}()
			info, err := machinetest.ValidateBackup(t, path)
			if err != nil {
				rejected++
				return
			}
			restoreAndUseAlteredBackup(t, path, info)
			restored++
		})
		if !ok {
			t.FailNow()
		}
		_ = os.Remove(path)
	}
	t.Logf("%d rejected, %d restored", rejected, restored)
}
