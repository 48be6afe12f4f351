package machinetest

import (
	"bytes"
	"context"
	"encoding/json"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/dbtest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// Harness wraps a Machine with a running flusher, and records the entries applied to it.
type Harness struct {
	T              testing.TB
	Config         fsm.Config
	Machine        *fsm.Machine
	Now            job.Time
	LastIndex      uint64
	AppliedEntries []fsm.Entry
	ResultsByEntry [][]command.Result
	rowSnapshots   []rowSnapshot
	StopFlusher    func()
	// AllowAnomalies keeps VerifyAndHash from failing the test when it finds anomalies.
	AllowAnomalies bool
}

// rowSnapshot holds a job row and the bytes that the row encoded to when it was stored. If the row
// later encodes differently, it has been modified in place.
type rowSnapshot struct {
	row               *model.Job
	encodedAtCreation []byte
}

// maxRowSnapshots is the maximum number of row snapshots that a harness keeps.
const maxRowSnapshots = 2000

// snapshotRows takes a snapshot of each job row that the latest log entry stored.
// checkRowsImmutable later compares the rows with these snapshots.
func (h *Harness) snapshotRows() {
	subscription := h.Machine.Feed().SubscribeIncludingTrimmed(feed.LastEventIDOfEntry(h.LastIndex - 1))
	events, err := subscription.Poll(context.Background())
	testenv.NoError(h.T, err)

	for i := 0; i < len(events) && len(h.rowSnapshots) < maxRowSnapshots; i++ {
		row := events[i].Row
		if row == nil {
			continue
		}
		doc := h.encodeJob(row)
		h.rowSnapshots = append(h.rowSnapshots, rowSnapshot{row: row, encodedAtCreation: doc})
		if fact.InDocument(doc) {
			h.checkWorded(row)
		}
	}
}

// checkWorded checks that clients never see a fact, which is the encoded form of a message that has
// yet to be put into words. The delimiters of a fact are not valid UTF-8, so a fact in a public field
// shows up in the row's JSON as the replacement character.
func (h *Harness) checkWorded(row *model.Job) {
	if text, _ := json.Marshal(row); bytes.Contains(text, []byte(`\ufffd`)) {
		h.T.Errorf("job %d has a fact in a field that wording.Job omits: %.2000s", row.ID, text)
	}
}

func (h *Harness) encodeJob(row *model.Job) []byte {
	doc, err := row.MarshalMsg(nil)
	if err != nil {
		h.T.Error(err)
	}
	return doc
}

// checkRowsImmutable checks that no row was modified after it was stored. Readers rely on this to
// use rows without a lock.
func (h *Harness) checkRowsImmutable() {
	for _, s := range h.rowSnapshots {
		if !bytes.Equal(s.encodedAtCreation, h.encodeJob(s.row)) {
			h.T.Errorf("job %d was modified after revision %d had been stored", s.row.ID, s.row.Rev)
		}
	}
	h.rowSnapshots = nil
}

// New opens the database in cfg.Dir. By default, it uses a copy of an empty database that has
// the newest schema.
func New(t testing.TB, cfg fsm.Config) *Harness {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
		dbtest.CreateEmpty(t, cfg.Dir)
	}

	h := &Harness{T: t, Config: cfg, Now: 1_700_000_000_000}
	h.Open()
	t.Cleanup(h.Close)
	return h
}

// Open opens the database and starts the flusher.
func (h *Harness) Open() {
	h.T.Helper()
	m, err := fsm.Open(context.Background(), h.Config)
	testenv.NoError(h.T, err)

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	h.Machine = m
	h.StopFlusher = func() {
		cancel()
		if err := <-done; err != nil {
			h.T.Errorf("run: %v", err)
		}
	}
}

func (h *Harness) Close() {
	if h.Machine == nil {
		return
	}

	h.checkRowsImmutable()
	h.StopFlusher()
	if err := h.Machine.Close(); err != nil {
		h.T.Error(err)
	}
	h.Machine = nil
}

// Reopen shuts the machine down cleanly and opens the database again.
func (h *Harness) Reopen() {
	h.T.Helper()
	h.Close()
	h.Open()
}

// Apply applies commands as one entry, timestamped one millisecond after the previous entry.
func (h *Harness) Apply(commands ...command.Command) []command.Result {
	h.T.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
	}
	return h.ApplyItems(items...)
}

// ApplyItems is like Apply, but takes items, which can carry a request ID.
func (h *Harness) ApplyItems(items ...command.Item) []command.Result {
	h.T.Helper()
	h.Now++
	h.LastIndex++
	content := command.Entry{LeaderTime: h.Now, WriterVersion: "test", Items: items}
	data, err := content.Append(nil)
	testenv.NoError(h.T, err)

	entry := fsm.Entry{Index: h.LastIndex, Term: 1, Data: data}
	h.AppliedEntries = append(h.AppliedEntries, entry)
	results, err := h.Machine.Apply([]fsm.Entry{entry})
	testenv.NoError(h.T, err)

	h.ResultsByEntry = append(h.ResultsByEntry, results[0])
	h.snapshotRows()
	h.checkRowsRoundTrip()
	return results[0]
}

// MustApply applies one command and fails the test if it is rejected.
func (h *Harness) MustApply(c command.Command) command.Result {
	h.T.Helper()
	r := h.Apply(c)[0]
	if r.Err != nil {
		h.T.Fatalf("%T: %v", c, r.Err)
	}
	return r
}

// SetSetting changes a cluster setting.
func (h *Harness) SetSetting(name string, value int64) {
	h.T.Helper()
	h.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: name, Value: value}}})
}

// MustReject applies one command and fails the test unless it is rejected with the given code.
func (h *Harness) MustReject(c command.Command, code string) *job.Error {
	h.T.Helper()
	r := h.Apply(c)[0]
	if r.Err == nil {
		h.T.Fatalf("%T was not rejected", c)
	}
	if r.Err.Code != code {
		h.T.Fatalf("%T: got error code %q (%v), want %q", c, r.Err.Code, r.Err, code)
	}
	return r.Err
}

func (h *Harness) Job(id job.ID) *model.Job {
	h.T.Helper()
	j, err := h.Machine.Job(h.T.Context(), id)
	testenv.NoError(h.T, err)
	return j
}

// Live returns the database and the tables.
func (h *Harness) Live() *tables.LiveState { return h.Machine.Internals().Live() }

func (h *Harness) Flush() {
	h.T.Helper()
	testenv.NoError(h.T, h.Machine.Flush(h.T.Context()))
	// Flush can return while a background flush is still evicting the rows that it wrote.
	h.Machine.Internals().WaitForFlushInProgress()
}

func WantCode(t testing.TB, err error, code string) {
	t.Helper()
	if !model.HasErrorCode(err, code) {
		t.Fatalf("got %v, want an error with code %q", err, code)
	}
}

// Copies of unexported limits in the subpackages. Keep them in sync with the originals.
const (
	CopyOfMaxPageBytes       = 1 << 20
	CopyOfDeadlineCheckBytes = 1 << 20
	CopyOfMaxIndexSeeks      = 400
	CopyOfLargeRowBytes      = 64 << 10
	CopyOfMaxVerifications   = 8
)
