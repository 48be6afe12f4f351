package machinetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/dbtest"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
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
func (ha *Harness) snapshotRows() {
	feed := ha.Machine.Feed().SubscribeIncludingTrimmed(LastEventIDOfEntry(ha.LastIndex - 1))
	events, err := feed.Poll(context.Background())
	if err != nil {
		ha.T.Fatal(err)
	}

	for i := 0; i < len(events) && len(ha.rowSnapshots) < maxRowSnapshots; i++ {
		row := events[i].Row
		if row == nil {
			continue
		}
		doc := ha.encodeJob(row)
		ha.rowSnapshots = append(ha.rowSnapshots, rowSnapshot{row: row, encodedAtCreation: doc})
		if fact.InDocument(doc) {
			ha.checkWorded(row)
		}
	}
}

// checkWorded checks that no field that clients see holds a fact, whose delimiters are not valid UTF-8.
func (ha *Harness) checkWorded(row *model.Job) {
	if text, _ := json.Marshal(row); bytes.Contains(text, []byte(`\ufffd`)) {
		ha.T.Errorf("job %d has a fact in a field that wording.Job omits: %.2000s", row.ID, text)
	}
}

func (ha *Harness) encodeJob(row *model.Job) []byte {
	doc, err := row.MarshalMsg(nil)
	if err != nil {
		ha.T.Error(err)
	}
	return doc
}

// checkRowsImmutable checks that no row was modified after it was stored. Readers rely on this to
// use rows without a lock.
func (ha *Harness) checkRowsImmutable() {
	for _, s := range ha.rowSnapshots {
		if !bytes.Equal(s.encodedAtCreation, ha.encodeJob(s.row)) {
			ha.T.Errorf("job %d was modified after revision %d had been stored", s.row.ID, s.row.Rev)
		}
	}
	ha.rowSnapshots = nil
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
func (ha *Harness) Open() {
	ha.T.Helper()
	m, err := fsm.Open(context.Background(), ha.Config)
	if err != nil {
		ha.T.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	ha.Machine = m
	ha.StopFlusher = func() {
		cancel()
		if err := <-done; err != nil {
			ha.T.Errorf("run: %v", err)
		}
	}
}

func (ha *Harness) Close() {
	if ha.Machine == nil {
		return
	}

	ha.checkRowsImmutable()
	ha.StopFlusher()
	if err := ha.Machine.Close(); err != nil {
		ha.T.Error(err)
	}
	ha.Machine = nil
}

// Reopen shuts the machine down cleanly and opens the database again.
func (ha *Harness) Reopen() {
	ha.T.Helper()
	ha.Close()
	ha.Open()
}

// Apply applies commands as one entry, timestamped one millisecond after the previous entry.
func (ha *Harness) Apply(commands ...command.Command) []command.Result {
	ha.T.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
	}
	return ha.ApplyItems(items...)
}

// ApplyItems is like Apply, but takes items, which can carry a request ID.
func (ha *Harness) ApplyItems(items ...command.Item) []command.Result {
	ha.T.Helper()
	ha.Now++
	ha.LastIndex++
	content := command.Entry{LeaderTime: ha.Now, WriterVersion: "test", Items: items}
	data, err := content.Append(nil)
	if err != nil {
		ha.T.Fatal(err)
	}

	entry := fsm.Entry{Index: ha.LastIndex, Term: 1, Data: data}
	ha.AppliedEntries = append(ha.AppliedEntries, entry)
	results, err := ha.Machine.Apply([]fsm.Entry{entry})
	if err != nil {
		ha.T.Fatal(err)
	}

	ha.ResultsByEntry = append(ha.ResultsByEntry, results[0])
	ha.snapshotRows()
	ha.checkRowsRoundTrip()
	return results[0]
}

// MustApply applies one command and fails the test if it is rejected.
func (ha *Harness) MustApply(c command.Command) command.Result {
	ha.T.Helper()
	r := ha.Apply(c)[0]
	if r.Err != nil {
		ha.T.Fatalf("%T: %v", c, r.Err)
	}
	return r
}

// SetSetting changes a cluster setting.
func (ha *Harness) SetSetting(name string, value int64) {
	ha.T.Helper()
	ha.MustApply(&command.SetSettings{Set: []model.SettingValue{{Name: name, Value: value}}})
}

// MustReject applies one command and fails the test unless it is rejected with the given code.
func (ha *Harness) MustReject(c command.Command, code string) *job.Error {
	ha.T.Helper()
	r := ha.Apply(c)[0]
	if r.Err == nil {
		ha.T.Fatalf("%T was not rejected", c)
	}
	if r.Err.Code != code {
		ha.T.Fatalf("%T: got error code %q (%v), want %q", c, r.Err.Code, r.Err, code)
	}
	return r.Err
}

func (ha *Harness) Job(id job.ID) *model.Job {
	ha.T.Helper()
	j, err := ha.Machine.Job(ha.T.Context(), id)
	if err != nil {
		ha.T.Fatal(err)
	}
	return j
}

// Live returns the database and the tables.
func (ha *Harness) Live() *tables.LiveState { return ha.Machine.Internals().Live() }

func (ha *Harness) Flush() {
	ha.T.Helper()
	if err := ha.Machine.Flush(ha.T.Context()); err != nil {
		ha.T.Fatal(err)
	}
	// Flush can return while a background flush is still evicting the rows that it wrote.
	ha.Machine.Internals().WaitForFlushInProgress()
}

func WantCode(t testing.TB, err error, code string) {
	t.Helper()
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != code {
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
