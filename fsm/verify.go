package fsm

import (
	"bufio"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/notify"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
)

// replicatedRowQueries reads the rows that must be equal on every node, each table in the order of its
// key. What a node knows for itself (applied index, marker, sizes) is not among them, and
// neither are columns that are projected from the document.
func replicatedRowQueries(version int) []string {
	all := []string{
		"SELECT last_id, last_chunk, cluster_id, feed_trimmed FROM meta",
		"SELECT idx, doc FROM feed ORDER BY idx",
		"SELECT idx, doc FROM requests ORDER BY idx",
	}
	for i := range tables.Specs {
		if tables.Specs[i].SinceVersion <= version {
			all = append(all, tables.Specs[i].SelectAllSQL())
		}
	}
	return all
}

// maxVerifications is how many verifications are remembered.
const maxVerifications = 8

// verificationLog are the newest verifications of this machine.
type verificationLog struct {
	mu    sync.Mutex
	list  []*verification    // oldest first
	added notify.Broadcaster // list has grown
}

// verification is a verification under way, or over.
type verification struct {
	index     uint64
	done      chan struct{} // closed when sum or err is there
	sum       []byte
	err       error
	anomalies job.AnomalyReport
	cancel    context.CancelFunc
}

// stop ends what is under way, and waits for it.
func (h *verificationLog) stop() {
	h.mu.Lock()
	list := slices.Clone(h.list)
	h.mu.Unlock()
	for _, x := range list {
		x.cancel()
		<-x.done
	}
}

// errNoHash is for a verification that this machine has not seen, or has forgotten.
var errNoHash = job.Errorf(job.NotFound, "hash_not_found", "this node has no hash of its rows at that entry; verify again")

// Hash returns the SHA-256 of all logical rows as they were after the entry of a
// Verify command, which must be one of the newest eight. It waits until the entry is
// applied here and the rows are read, which takes several seconds for a million
// jobs. Nothing waits for it meanwhile, but a received snapshot ends it. A row or an index
// that is damaged is an error of which Config.OnDamage is told; see also CodeInconsistent.
func (m *Machine) Hash(ctx context.Context, index uint64) ([]byte, error) {
	for {
		more := m.verifications.added.Wait()
		applied := m.applied.Load() // before the look at the list
		if x := m.verifications.find(index); x != nil {
			select {
			case <-x.done:
				return x.sum, x.err
			case <-ctx.Done():
				return nil, context.Cause(ctx)
			}
		}
		// The list grows a moment after applied.
		if applied > index {
			return nil, errNoHash
		}
		select {
		case <-more:
		case <-m.stopped:
			return nil, m.fatalError()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Anomalies returns the anomalies that were found while the rows were hashed at a log index. Call it
// after Hash has succeeded for that index.
func (m *Machine) Anomalies(index uint64) job.AnomalyReport {
	x := m.verifications.find(index)
	if x == nil {
		return job.AnomalyReport{}
	}
	<-x.done
	return x.anomalies
}

func (h *verificationLog) find(index uint64) *verification {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		if x.index == index {
			return x
		}
	}
	return nil
}

// startVerification begins to hash the rows as SQLite has them, inside a read transaction, so
// that apply may go on. Apply calls it between two entries, and has flushed.
func (m *Machine) startVerification(index uint64) error {
	sum := sha256.New()
	w := &rowHasher{w: bufio.NewWriterSize(sum, 64<<10)}
	ctx, cancel := context.WithCancel(context.Background())
	tx, err := m.store.BeginSnapshot(ctx)
	if err != nil {
		cancel()
		return err
	}
	x := &verification{index: index, done: make(chan struct{}), cancel: cancel}
	m.verifications.mu.Lock()
	if len(m.verifications.list) == maxVerifications {
		m.verifications.list[0].cancel()
		m.verifications.list = m.verifications.list[1:]
	}
	m.verifications.list = append(m.verifications.list, x)
	m.verifications.mu.Unlock()
	m.verifications.added.Broadcast()
	go func() {
		defer close(x.done)
		defer cancel()
		defer tx.Close()
		err := w.hashAll(ctx, tx)
		if err == nil {
			err = database.IntegrityCheck(ctx, tx, m.store.Path)
		}
		if err == nil {
			x.anomalies, err = checkConsistent(ctx, tx, index)
		}
		if err != nil {
			x.err = m.readError(database.Explain(m.store.Path, err))
			return
		}
		LogAnomalies(ctx, m.log, x.anomalies)
		if m.dir.ClearCorruptMark() {
			m.corruptSnapshot.Store(false)
		}
		x.sum = sum.Sum(nil)
	}()
	return nil
}

// hashAll hashes all logical rows.
func (h *rowHasher) hashAll(ctx context.Context, tx database.Queryer) error {
	var version int
	if err := tx.QueryRowContext(ctx, "PRAGMA user_version").Scan(&version); err != nil {
		return err
	}
	for i, query := range replicatedRowQueries(version) {
		h.writeNumber('t', int64(i))
		h.scanTargets = h.scanTargets[:0]
		var err error
		if query == tables.Specs[0].SelectAllSQL() && version >= schema.Segments {
			err = h.hashJobs(ctx, tx, query)
		} else {
			err = h.hashTable(ctx, tx, query)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", query, err)
		}
	}
	return h.w.Flush()
}

func (h *rowHasher) hashTable(ctx context.Context, tx database.Queryer, query string) error {
	return database.SelectRows(ctx, tx, query, nil, func(r database.Row) (bool, error) { return true, h.hashRow(r) })
}

// hashJobs hashes all jobs as if each had a row.
func (h *rowHasher) hashJobs(ctx context.Context, tx database.Queryer, query string) error {
	var sealed []byte
	x := segment.Scan{DB: tx, Ascending: true, NoSegmentIndex: true, Visit: func(p *segment.PackedJob) (bool, error) {
		doc, err := p.Doc()
		if err != nil {
			return false, err
		}
		sealed = record.AppendChecksum(append(sealed[:0], doc...))
		h.writeBytes('v', strconv.AppendInt(nil, int64(p.ID), 10))
		h.writeBytes('v', sealed)
		return true, nil
	}}
	return x.MergeWithRows(ctx, query, nil, func(r database.Row) (job.ID, func() (bool, error), error) {
		if err := h.scan(r); err != nil {
			return 0, nil, err
		}
		id, err := strconv.ParseInt(string(h.values[0]), 10, 64)
		return job.ID(id), func() (bool, error) { h.writeRow(); return true, nil }, err
	})
}

// rowHasher feeds rows to a hash, every value with its length.
type rowHasher struct {
	w           *bufio.Writer
	values      []sql.RawBytes
	scanTargets []any
	docColumn   int // which of them is the document, -1 for none
}

func (h *rowHasher) hashRow(r database.Row) error {
	err := h.scan(r)
	if err == nil {
		h.writeRow()
	}
	return err
}

// scan reads a row, and checks its document.
func (h *rowHasher) scan(r database.Row) error {
	if len(h.scanTargets) == 0 {
		cols, err := r.Columns()
		if err != nil {
			return err
		}
		h.values, h.docColumn = make([]sql.RawBytes, len(cols)), slices.Index(cols, "doc")
		for i := range h.values {
			h.scanTargets = append(h.scanTargets, &h.values[i])
		}
	}
	if err := r.Scan(h.scanTargets...); err != nil {
		return err
	}
	if h.docColumn >= 0 {
		if _, err := record.VerifyChecksum(h.values[h.docColumn]); err != nil {
			return err
		}
	}
	return nil
}

// writeRow feeds the row that was read to the hash.
func (h *rowHasher) writeRow() {
	for _, v := range h.values {
		if v == nil {
			h.writeNumber('n', 0)
		} else {
			h.writeBytes('v', v)
		}
	}
}

// writeNumber and bytes ignore errors: bufio keeps the first one for Flush.
func (h *rowHasher) writeNumber(kind byte, n int64) {
	var b [9]byte
	b[0] = kind
	binary.BigEndian.PutUint64(b[1:], uint64(n)) //nolint:gosec // the bits count
	_, _ = h.w.Write(b[:])
}

func (h *rowHasher) writeBytes(kind byte, b []byte) {
	h.writeNumber(kind, int64(len(b)))
	_, _ = h.w.Write(b)
}
