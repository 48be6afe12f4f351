package fsm

import (
	"bytes"
	"context"
	"errors"
	"math"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// harness is a machine with a running flusher and the log that it was fed.
type harness struct {
	t            testing.TB
	cfg          Config
	m            *Machine
	now          job.Time
	index        uint64
	log          []Entry
	results      [][]command.Result // what each entry of log gave
	rowSnapshots []rowSnapshot
	stop         func()
	// allowAnomalies keeps verify from failing the test when it finds anomalies.
	allowAnomalies bool
}

// rowSnapshot is a version of a job as it was when it was made.
type rowSnapshot struct {
	row     *job.Job
	encoded []byte
}

// maxRowSnapshots is how many rows a test remembers at most.
const maxRowSnapshots = 2000

// snapshotRows keeps the rows that the newest entry has made.
func (b *harness) snapshotRows() {
	events, err := b.m.feed.SubscribeIncludingTrimmed(lastEventIDOfEntry(b.index - 1)).Poll(context.Background())
	if err != nil {
		b.t.Fatal(err)
	}
	for i := 0; i < len(events) && len(b.rowSnapshots) < maxRowSnapshots; i++ {
		if row := events[i].Row; row != nil {
			b.rowSnapshots = append(b.rowSnapshots, rowSnapshot{row, b.encodeJob(row)})
		}
	}
}

func (b *harness) encodeJob(row *job.Job) []byte {
	doc, err := row.MarshalMsg(nil)
	if err != nil {
		b.t.Error(err)
	}
	return doc
}

// checkRowsImmutable proves that rows are immutable: whoever reads one does so without a lock.
func (b *harness) checkRowsImmutable() {
	for _, x := range b.rowSnapshots {
		if !bytes.Equal(x.encoded, b.encodeJob(x.row)) {
			b.t.Errorf("job %d was changed after revision %d had been stored", x.row.ID, x.row.Rev)
		}
	}
	b.rowSnapshots = nil
}

func newHarness(t testing.TB, cfg Config) *harness {
	t.Helper()
	if cfg.Dir == "" {
		cfg.Dir = t.TempDir()
	}
	b := &harness{t: t, cfg: cfg, now: 1_700_000_000_000}
	b.open()
	t.Cleanup(b.close)
	return b
}

// skipIfShort skips a test in the short run, which is that of the race detector.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short: has no concurrency, and takes minutes with the race detector")
	}
}

// newHarnessWithLatestSchema is a machine whose schema has everything.
func newHarnessWithLatestSchema(t testing.TB) *harness {
	t.Helper()
	b := newHarness(t, Config{})
	b.mustApply(&command.Migrate{To: schema.NewestVersion})
	return b
}

func (b *harness) open() {
	b.t.Helper()
	m, err := Open(context.Background(), b.cfg)
	if err != nil {
		b.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	b.m = m
	b.stop = func() {
		cancel()
		if err := <-done; err != nil {
			b.t.Errorf("run: %v", err)
		}
	}
}

func (b *harness) close() {
	if b.m == nil {
		return
	}
	b.checkRowsImmutable()
	b.stop()
	if err := b.m.Close(); err != nil {
		b.t.Error(err)
	}
	b.m = nil
}

// reopen stops the machine in good order and opens the database again.
func (b *harness) reopen() {
	b.t.Helper()
	b.close()
	b.open()
}

// apply applies commands as one entry, a millisecond later than the one before.
func (b *harness) apply(commands ...command.Command) []command.Result {
	b.t.Helper()
	items := make([]command.Item, len(commands))
	for i, c := range commands {
		items[i].Command = c
	}
	return b.applyItems(items...)
}

func (b *harness) applyItems(items ...command.Item) []command.Result {
	b.t.Helper()
	b.now++
	b.index++
	e := command.Entry{Time: b.now, Version: "test", Items: items}
	data, err := e.Append(nil)
	if err != nil {
		b.t.Fatal(err)
	}
	entry := Entry{Index: b.index, Term: 1, Data: data}
	b.log = append(b.log, entry)
	all, err := b.m.Apply([]Entry{entry})
	if err != nil {
		b.t.Fatal(err)
	}
	b.results = append(b.results, all[0])
	b.snapshotRows()
	b.checkRowsRoundTrip()
	return all[0]
}

// mustApply applies one command that must not be refused.
func (b *harness) mustApply(c command.Command) command.Result {
	b.t.Helper()
	r := b.apply(c)[0]
	if r.Err != nil {
		b.t.Fatalf("%T: %v", c, r.Err)
	}
	return r
}

// setSetting sets a setting of the cluster.
func (b *harness) setSetting(name string, value int64) {
	b.t.Helper()
	b.mustApply(&command.Migrate{To: schema.NewestVersion})
	b.mustApply(&command.SetSettings{Set: []model.SettingValue{{Name: name, Value: value}}})
}

// mustReject applies one command that must be refused with the given code.
func (b *harness) mustReject(c command.Command, code string) *job.Error {
	b.t.Helper()
	r := b.apply(c)[0]
	if r.Err == nil {
		b.t.Fatalf("%T was not refused", c)
	}
	if r.Err.Code != code {
		b.t.Fatalf("%T: refused with %q (%v), want %q", c, r.Err.Code, r.Err, code)
	}
	return r.Err
}

func (b *harness) job(id job.ID) *job.Job {
	b.t.Helper()
	j, err := b.m.Job(b.t.Context(), id)
	if err != nil {
		b.t.Fatal(err)
	}
	return j
}

func (b *harness) flush() {
	b.t.Helper()
	if err := b.m.Flush(b.t.Context()); err != nil {
		b.t.Fatal(err)
	}
}

// submitCommand is a job as the API would submit it.
func submitCommand(change func(*job.Spec)) *command.Submit {
	s := job.Spec{Type: "email.send", Payload: job.JSON(`{"to":"a@example.com"}`), Priority: job.DefaultPriority}
	if change != nil {
		change(&s)
	}
	model.NormalizeSpec(&s)
	return &command.Submit{Spec: s}
}

func testAssignment() command.Assign {
	return command.Assign{Agent: "agent-1", Session: "s1", Node: "n1"}
}

func wantCode(t testing.TB, err error, code string) {
	t.Helper()
	if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != code {
		t.Fatalf("got %v, want an error with code %q", err, code)
	}
}

// Limits of the subpackages that the tests rely on.
const (
	copyOfMaxPageBytes       = 1 << 20
	copyOfMaxActivePageBytes = 4 << 20
	copyOfDeadlineCheckBytes = 1 << 20
	copyOfMaxIndexSeeks      = 400
	copyOfLargeRowBytes      = 64 << 10
	copyOfMaxRingEvents      = 16_384
	copyOfMaxVerifications   = 8
)

// lastEventIDOfEntry returns the position after all events of a log entry.
func lastEventIDOfEntry(index uint64) job.EventID {
	return job.EventID{Index: index, N: math.MaxUint32}
}
