package fsm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/dbtest"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// harness wraps a Machine with a running flusher, and records the entries applied to it.
type harness struct {
	t              testing.TB
	cfg            Config
	machine        *Machine
	now            job.Time
	lastIndex      uint64
	appliedEntries []Entry
	resultsByEntry [][]command.Result
	rowSnapshots   []rowSnapshot
	stopFlusher    func()
	// allowAnomalies keeps verifyAndHash from failing the test when it finds anomalies.
	allowAnomalies bool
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
func (ha *harness) snapshotRows() {
	events, err := ha.machine.feed.SubscribeIncludingTrimmed(lastEventIDOfEntry(ha.lastIndex - 1)).Poll(context.Background())
	if err != nil {
		ha.t.Fatal(err)
	}
	for i := 0; i < len(events) && len(ha.rowSnapshots) < maxRowSnapshots; i++ {
		if row := events[i].Row; row != nil {
			doc := ha.encodeJob(row)
			ha.rowSnapshots = append(ha.rowSnapshots, rowSnapshot{row, doc})
			if fact.InDocument(doc) {
				ha.checkWorded(row)
			}
		}
	}
}

// checkWorded checks that no field that clients see holds a fact, whose delimiters are not valid UTF-8.
func (ha *harness) checkWorded(row *model.Job) {
	if text, _ := json.Marshal(row); bytes.Contains(text, []byte(`\ufffd`)) {
		ha.t.Errorf("job %d has a fact in a field that wording.Job omits: %.2000s", row.ID, text)
	}
}

func (ha *harness) encodeJob(row *model.Job) []byte {
	doc, err := row.MarshalMsg(nil)
	if err != nil {
		ha.t.Error(err)
	}
	return doc
}

// checkRowsImmutable checks that no row was modified after it was stored. Readers rely on this to
// use rows without a lock.
func (ha *harness) checkRowsImmutable() {
	for _, s := range ha.rowSnapshots {
		if !bytes.Equal(s.encodedAtCreation, ha.encodeJob(s.row)) {
			ha.t.Errorf("job %d was modified after revision %d had been stored", s.row.ID, s.row.Rev)
		}
	}
	ha.rowSnapshots = nil
}

// newHarness opens the database in cfg.Dir. By default, it uses a copy of an empty database that has
// the newest schema.
func newHarness(t testing.TB, cfg Config) *harness {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
		dbtest.CreateEmpty(t, cfg.Dir)
	}
	h := &harness{t: t, cfg: cfg, now: 1_700_000_000_000}
	h.open()
	t.Cleanup(h.close)
	return h
}

func (ha *harness) open() {
	ha.t.Helper()
	m, err := Open(context.Background(), ha.cfg)
	if err != nil {
		ha.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	ha.machine = m
	ha.stopFlusher = func() {
		cancel()
		if err := <-done; err != nil {
			ha.t.Errorf("run: %v", err)
		}
	}
}

func (ha *harness) close() {
	if ha.machine == nil {
		return
	}
	ha.checkRowsImmutable()
	ha.stopFlusher()
	if err := ha.machine.Close(); err != nil {
		ha.t.Error(err)
	}
	ha.machine = nil
}

// reopen shuts the machine down cleanly and opens the database again.
func (ha *harness) reopen() {
	ha.t.Helper()
	ha.close()
	ha.open()
}

// apply applies commands as one entry, timestamped one millisecond after the previous entry.
func (ha *harness) apply(commands ...command.Command) []command.Result {
	ha.t.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
	}
	return ha.applyItems(items...)
}

func (ha *harness) applyItems(items ...command.Item) []command.Result {
	ha.t.Helper()
	ha.now++
	ha.lastIndex++
	e := command.Entry{LeaderTime: ha.now, WriterVersion: "test", Items: items}
	data, err := e.Append(nil)
	if err != nil {
		ha.t.Fatal(err)
	}
	entry := Entry{Index: ha.lastIndex, Term: 1, Data: data}
	ha.appliedEntries = append(ha.appliedEntries, entry)
	all, err := ha.machine.Apply([]Entry{entry})
	if err != nil {
		ha.t.Fatal(err)
	}
	ha.resultsByEntry = append(ha.resultsByEntry, all[0])
	ha.snapshotRows()
	ha.checkRowsRoundTrip()
	return all[0]
}

// mustApply applies one command and fails the test if it is rejected.
func (ha *harness) mustApply(c command.Command) command.Result {
	ha.t.Helper()
	r := ha.apply(c)[0]
	if r.Err != nil {
		ha.t.Fatalf("%T: %v", c, r.Err)
	}
	return r
}

// setSetting changes a cluster setting.
func (ha *harness) setSetting(name string, value int64) {
	ha.t.Helper()
	ha.mustApply(&command.SetSettings{Set: []model.SettingValue{{Name: name, Value: value}}})
}

// mustReject applies one command and fails the test unless it is rejected with the given code.
func (ha *harness) mustReject(c command.Command, code string) *job.Error {
	ha.t.Helper()
	r := ha.apply(c)[0]
	if r.Err == nil {
		ha.t.Fatalf("%T was not rejected", c)
	}
	if r.Err.Code != code {
		ha.t.Fatalf("%T: got error code %q (%v), want %q", c, r.Err.Code, r.Err, code)
	}
	return r.Err
}

func (ha *harness) job(id job.ID) *model.Job {
	ha.t.Helper()
	j, err := ha.machine.Job(ha.t.Context(), id)
	if err != nil {
		ha.t.Fatal(err)
	}
	return j
}

func (ha *harness) flush() {
	ha.t.Helper()
	if err := ha.machine.Flush(ha.t.Context()); err != nil {
		ha.t.Fatal(err)
	}
	// Flush can return while a background flush is still evicting the rows that it wrote.
	ha.machine.flusher.mu.Lock()
	defer ha.machine.flusher.mu.Unlock()
}

// submitCommand returns a normalized submission, as the API would build it. If the change function
// is not nil, it is called to modify the spec first.
func submitCommand(change func(*model.Spec)) *command.Submit {
	s := model.Spec{Type: "email.send", Payload: job.JSON(`{"to":"a@example.com"}`), Priority: job.DefaultPriority}
	if change != nil {
		change(&s)
	}
	model.NormalizeSpec(&s)
	return &command.Submit{Spec: s}
}

func testAssignment() command.Assignment {
	return command.Assignment{Agent: "agent-1", Session: "s1", Node: "n1"}
}

func wantCode(t testing.TB, err error, code string) {
	t.Helper()
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != code {
		t.Fatalf("got %v, want an error with code %q", err, code)
	}
}

// Copies of unexported limits in the subpackages. Keep them in sync with the originals.
const (
	copyOfMaxPageBytes       = 1 << 20
	copyOfDeadlineCheckBytes = 1 << 20
	copyOfMaxIndexSeeks      = 400
	copyOfLargeRowBytes      = 64 << 10
	copyOfMaxVerifications   = 8
)

// lastEventIDOfEntry returns the position after all events of a log entry.
func lastEventIDOfEntry(index uint64) job.EventID {
	return job.EventID{Index: index, N: math.MaxUint32}
}
