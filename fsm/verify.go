package fsm

import (
	"bufio"
	"context"
	"crypto/sha256"
	"database/sql"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// logical reads the rows that must be equal on every node, each table in the order of its
// key. What a node knows for itself (applied index, marker, sizes) is not among them, and
// neither are columns that are projected from the document.
func logical(schema int) []string {
	all := []string{
		"SELECT last_id, last_chunk, cluster_id, feed_trimmed FROM meta",
		"SELECT idx, doc FROM feed ORDER BY idx",
		"SELECT idx, doc FROM requests ORDER BY idx",
	}
	for i := range kinds {
		if kinds[i].since <= schema {
			all = append(all, kinds[i].allSQL())
		}
	}
	return all
}

// keptHashes is how many verifications are remembered.
const keptHashes = 8

// hashes are the newest verifications of this machine.
type hashes struct {
	mu   sync.Mutex
	list []*hashing // oldest first
	more signal     // list has grown
}

// hashing is a verification under way, or over.
type hashing struct {
	index     uint64
	done      chan struct{} // closed when sum or err is there
	sum       []byte
	err       error
	anomalies job.AnomalyReport
	cancel    context.CancelFunc
}

// stop ends what is under way, and waits for it.
func (h *hashes) stop() {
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
		more := m.hashes.more.wait()
		applied := m.applied.Load() // before the look at the list
		if x := m.hashes.find(index); x != nil {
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
		case <-m.dead:
			return nil, m.failed()
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Anomalies returns the anomalies that were found while the rows were hashed at a log index. Call it
// after Hash has succeeded for that index.
func (m *Machine) Anomalies(index uint64) job.AnomalyReport {
	x := m.hashes.find(index)
	if x == nil {
		return job.AnomalyReport{}
	}
	<-x.done
	return x.anomalies
}

func (h *hashes) find(index uint64) *hashing {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, x := range h.list {
		if x.index == index {
			return x
		}
	}
	return nil
}

// beginHash begins to hash the rows as SQLite has them, inside a read transaction, so
// that apply may go on. Apply calls it between two entries, and has flushed.
func (m *Machine) beginHash(index uint64) error {
	sum := sha256.New()
	w := &rowHash{w: bufio.NewWriterSize(sum, 64<<10)}
	// A connection of its own: the pool's may be busy, and apply must not wait.
	address, err := readerDSN(m.store.path)
	if err != nil {
		return err
	}
	db, err := sql.Open("sqlite", address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	tx, err := db.BeginTx(ctx, nil)
	if err == nil {
		var at int64
		err = tx.QueryRowContext(ctx, "SELECT applied_index FROM meta").Scan(&at) // now it has its view
	}
	if err != nil {
		cancel()
		return errors.Join(explain(m.store.path, err), db.Close())
	}
	x := &hashing{index: index, done: make(chan struct{}), cancel: cancel}
	m.hashes.mu.Lock()
	if len(m.hashes.list) == keptHashes {
		m.hashes.list[0].cancel()
		m.hashes.list = m.hashes.list[1:]
	}
	m.hashes.list = append(m.hashes.list, x)
	m.hashes.mu.Unlock()
	m.hashes.more.broadcast()
	go func() {
		defer close(x.done)
		defer cancel()
		defer db.Close()
		defer func() { _ = tx.Rollback() }()
		err := w.rows(ctx, tx)
		if err == nil {
			err = wholeCheck(ctx, tx, m.store.path)
		}
		if err == nil {
			x.anomalies, err = checkConsistent(ctx, tx, index)
		}
		if err != nil {
			x.err = m.readError(explain(m.store.path, err))
			return
		}
		LogAnomalies(ctx, m.log, x.anomalies)
		m.clearCorruptMark()
		x.sum = sum.Sum(nil)
	}()
	return nil
}

// rows hashes all logical rows.
func (h *rowHash) rows(ctx context.Context, tx *sql.Tx) error {
	var schema int
	if err := tx.QueryRowContext(ctx, "PRAGMA user_version").Scan(&schema); err != nil {
		return err
	}
	for i, query := range logical(schema) {
		h.number('t', int64(i))
		h.to = h.to[:0]
		var err error
		if query == kinds[0].allSQL() && schema >= schemaSegments {
			err = h.jobs(ctx, tx, query)
		} else {
			err = h.table(ctx, tx, query)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", query, err)
		}
	}
	return h.w.Flush()
}

func (h *rowHash) table(ctx context.Context, tx *sql.Tx, query string) error {
	return selectRows(ctx, tx, query, nil, func(r row) (bool, error) { return true, h.row(r) })
}

// jobs hashes all jobs as if each had a row.
func (h *rowHash) jobs(ctx context.Context, tx *sql.Tx, query string) error {
	var sealed []byte
	x := jobScan{q: tx, up: true, plain: true, visit: func(p *packed) (bool, error) {
		doc, err := p.doc()
		if err != nil {
			return false, err
		}
		sealed = seal(append(sealed[:0], doc...))
		h.bytes('v', strconv.AppendInt(nil, int64(p.id), 10))
		h.bytes('v', sealed)
		return true, nil
	}}
	return x.rows(ctx, query, nil, func(r row) (job.ID, func() (bool, error), error) {
		if err := h.scan(r); err != nil {
			return 0, nil, err
		}
		id, err := strconv.ParseInt(string(h.values[0]), 10, 64)
		return job.ID(id), func() (bool, error) { h.add(); return true, nil }, err
	})
}

// rowHash feeds rows to a hash, every value with its length.
type rowHash struct {
	w      *bufio.Writer
	values []sql.RawBytes
	to     []any
	doc    int // which of them is the document, -1 for none
}

func (h *rowHash) row(r row) error {
	err := h.scan(r)
	if err == nil {
		h.add()
	}
	return err
}

// scan reads a row, and checks its document.
func (h *rowHash) scan(r row) error {
	if len(h.to) == 0 {
		cols, err := r.Columns()
		if err != nil {
			return err
		}
		h.values, h.doc = make([]sql.RawBytes, len(cols)), slices.Index(cols, "doc")
		for i := range h.values {
			h.to = append(h.to, &h.values[i])
		}
	}
	if err := r.Scan(h.to...); err != nil {
		return err
	}
	if h.doc >= 0 {
		if _, err := unseal(h.values[h.doc]); err != nil {
			return err
		}
	}
	return nil
}

// add feeds the row that was read to the hash.
func (h *rowHash) add() {
	for _, v := range h.values {
		if v == nil {
			h.number('n', 0)
		} else {
			h.bytes('v', v)
		}
	}
}

// number and bytes ignore errors: bufio keeps the first one for Flush.
func (h *rowHash) number(kind byte, n int64) {
	var b [9]byte
	b[0] = kind
	binary.BigEndian.PutUint64(b[1:], uint64(n)) //nolint:gosec // the bits count
	_, _ = h.w.Write(b[:])
}

func (h *rowHash) bytes(kind byte, b []byte) {
	h.number(kind, int64(len(b)))
	_, _ = h.w.Write(b)
}
