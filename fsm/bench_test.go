package fsm_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workload"
)

// jobsPerEntry is the number of commands that the proposer puts into one log entry when the cluster
// is busy.
const jobsPerEntry = 500

// lifecycleGenerator generates the three log entries that submit, dispatch and complete
// jobsPerEntry jobs.
type lifecycleGenerator struct {
	lastIndex uint64
	lastJobID job.ID
	now       job.Time
}

func (g *lifecycleGenerator) encodeEntry(b testing.TB, items []command.Item) fsm.Entry {
	g.lastIndex++
	g.now++
	e := command.Entry{LeaderTime: g.now, WriterVersion: "test", Items: items}
	data, err := e.Append(nil)
	if err != nil {
		b.Fatal(err)
	}
	return fsm.Entry{Index: g.lastIndex, Term: 1, Data: data}
}

func (g *lifecycleGenerator) nextLifecycleEntries(b testing.TB) []fsm.Entry {
	return g.nextWithPayload(b, func() job.JSON { return workload.Payload() })
}

// nextWithPayload returns the next three log entries, which submit, dispatch and complete
// jobsPerEntry jobs. It calls the payload function to get each job's payload.
func (g *lifecycleGenerator) nextWithPayload(b testing.TB, payload func() job.JSON) []fsm.Entry {
	submit := make([]command.Item, jobsPerEntry)
	dispatch := make([]command.Item, jobsPerEntry)
	finish := make([]command.Item, jobsPerEntry)
	for i := range submit {
		id := g.lastJobID + job.ID(i) + 1
		submit[i].Command = &command.Submit{Spec: model.Spec{Type: "email.send", Queue: "default", Payload: payload(), Priority: 4, MaxAttempts: 5}}
		dispatch[i].Command = &command.Dispatch{Job: id, Assign: command.Assignment{Agent: "agent-1", Session: "01J9ZQ3", Node: "node-1"}}
		finish[i].Command = &command.FinishAttempt{Job: id, Fence: job.Fence(g.lastIndex + 2), Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: job.JSON("null")}}
	}
	g.lastJobID += jobsPerEntry
	return []fsm.Entry{g.encodeEntry(b, submit), g.encodeEntry(b, dispatch), g.encodeEntry(b, finish)}
}

// benchMachine returns a machine without the overhead of the harness.
func benchMachine(b *testing.B) *fsm.Machine {
	m, err := fsm.Open(b.Context(), fsm.Config{Dir: b.TempDir()})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { m.Close() })
	e := command.Entry{LeaderTime: 1, Items: []command.Item{{Command: &command.Migrate{ToVersion: schema.NewestSupportedVersion}}}}
	data, err := e.Append(nil)
	if err != nil {
		b.Fatal(err)
	}
	if _, err := m.Apply([]fsm.Entry{{Index: 1, Term: 1, Data: data}}); err != nil {
		b.Fatal(err)
	}
	return m
}

// benchTimer measures wall-clock and CPU time between start and stop.
type benchTimer struct {
	b            *testing.B
	totalCPUTime time.Duration
	cpuAtStart   time.Duration
	jobCount     int
}

func (t *benchTimer) start() {
	t.cpuAtStart = cpuTime()
	t.b.StartTimer()
}

func (t *benchTimer) stop() {
	t.b.StopTimer()
	t.totalCPUTime += cpuTime() - t.cpuAtStart
}

func (t *benchTimer) report() {
	t.b.ReportMetric(0, "ns/op") // hide ns/op, because each iteration covers many jobs
	t.b.ReportMetric(float64(t.b.Elapsed().Nanoseconds())/float64(t.jobCount), "ns/job")
	t.b.ReportMetric(float64(t.totalCPUTime.Nanoseconds())/float64(t.jobCount), "cpu-ns/job")
	t.b.ReportMetric(float64(t.jobCount)/t.b.Elapsed().Seconds(), "jobs/s")
}

// BenchmarkApply submits, dispatches and completes jobs while the flusher runs in the background.
func BenchmarkApply(b *testing.B) {
	m := benchMachine(b)
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	t := &benchTimer{b: b}
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		entries := slices.Concat(g.nextLifecycleEntries(b), g.nextLifecycleEntries(b), g.nextLifecycleEntries(b), g.nextLifecycleEntries(b))
		t.start()
		if _, err := m.Apply(entries); err != nil {
			b.Fatal(err)
		}
		t.stop()
		t.jobCount += 4 * jobsPerEntry
		b.StartTimer()
	}
	t.report()
	cancel()
	if err := <-done; err != nil {
		b.Fatal(err)
	}
}

// BenchmarkApplyOnly measures Apply alone. The flush between iterations is not timed.
func BenchmarkApplyOnly(b *testing.B) {
	m := benchMachine(b)
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	t := &benchTimer{b: b}
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		if err := m.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
		entries := g.nextLifecycleEntries(b)
		t.start()
		if _, err := m.Apply(entries); err != nil {
			b.Fatal(err)
		}
		t.stop()
		t.jobCount += jobsPerEntry
		b.StartTimer()
	}
	t.report()
}

// timeFlushes repeatedly calls the prepare function and measures only the flush that follows each
// call. The function must return the number of jobs that it changed.
func timeFlushes(b *testing.B, prepare func(m *fsm.Machine, g *lifecycleGenerator) (jobs int)) {
	m := benchMachine(b)
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	t := &benchTimer{b: b}
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		t.jobCount += prepare(m, g)
		t.start()
		if err := m.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
		t.stop()
		b.StartTimer()
	}
	t.report()
}

func applyAll(b *testing.B, m *fsm.Machine, entries []fsm.Entry) {
	if _, err := m.Apply(entries); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkFlush flushes jobs that were created and completed since the previous flush, along with
// their events. Each flush writes 2,000 jobs, which is the number that arrive in 20 ms at 100,000
// jobs/s.
func BenchmarkFlush(b *testing.B) {
	timeFlushes(b, func(m *fsm.Machine, g *lifecycleGenerator) int {
		for range 4 {
			applyAll(b, m, g.nextLifecycleEntries(b))
		}
		return 4 * jobsPerEntry
	})
}

// BenchmarkFlushPendingJobs measures flushes of jobs that are written twice. Each flush inserts a
// new group of pending jobs, and updates the previous group from pending to completed.
func BenchmarkFlushPendingJobs(b *testing.B) {
	var rest []fsm.Entry
	timeFlushes(b, func(m *fsm.Machine, g *lifecycleGenerator) int {
		applyAll(b, m, rest)
		entries := g.nextLifecycleEntries(b)
		applyAll(b, m, entries[:1])
		rest = entries[1:]
		return jobsPerEntry
	})
}

// BenchmarkFlushCompletionOfStoredJobs flushes the completion of jobs that were pending at the
// previous flush and therefore already have rows.
func BenchmarkFlushCompletionOfStoredJobs(b *testing.B) {
	timeFlushes(b, func(m *fsm.Machine, g *lifecycleGenerator) int {
		entries := g.nextLifecycleEntries(b)
		applyAll(b, m, entries[:1])
		if err := m.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
		applyAll(b, m, entries[1:])
		return jobsPerEntry
	})
}

// BenchmarkReadJobByID reads flushed jobs by ID.
func BenchmarkReadJobByID(b *testing.B) {
	m := benchMachine(b)
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	for range 8 {
		if _, err := m.Apply(g.nextLifecycleEntries(b)); err != nil {
			b.Fatal(err)
		}
		if err := m.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
	i := 0
	b.ReportAllocs()
	for b.Loop() {
		i++
		if _, err := m.Job(b.Context(), job.ID(i%4000+1)); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkCommandToEventLatency measures the time from applying one command to reading its events
// on an idle system.
func BenchmarkCommandToEventLatency(b *testing.B) {
	bb := machinetest.New(b, fsm.Config{FlushInterval: 20 * time.Millisecond})
	s := bb.Machine.Feed().Subscribe(bb.Machine.Feed().LastEvent())
	b.ReportAllocs()
	for b.Loop() {
		bb.MustApply(machinetest.SubmitCommand(nil))
		if _, err := s.Next(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkDelete deletes finished jobs that are no longer in memory, as the retention sweep does.
func BenchmarkDelete(b *testing.B) {
	m := benchMachine(b)
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	t := &benchTimer{b: b}
	b.ReportAllocs()
	for b.Loop() {
		b.StopTimer()
		first := g.lastJobID + 1
		if _, err := m.Apply(g.nextLifecycleEntries(b)); err != nil {
			b.Fatal(err)
		}
		if err := m.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
		del := &command.Delete{}
		for id := first; id <= g.lastJobID; id++ {
			del.Jobs = append(del.Jobs, id)
		}
		entry := g.encodeEntry(b, []command.Item{{Command: del}})
		t.start()
		results, err := m.Apply([]fsm.Entry{entry})
		if err != nil || results[0][0].AffectedCount != jobsPerEntry {
			b.Fatal(results, err)
		}
		if err := m.Flush(b.Context()); err != nil {
			b.Fatal(err)
		}
		t.stop()
		t.jobCount += jobsPerEntry
		b.StartTimer()
	}
	t.report()
}

// BenchmarkVerify hashes a database of 20,000 jobs.
func BenchmarkVerify(b *testing.B) {
	m := benchMachine(b)
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	for range 40 {
		if _, err := m.Apply(g.nextLifecycleEntries(b)); err != nil {
			b.Fatal(err)
		}
	}
	if err := m.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	t := &benchTimer{b: b}
	for index := uint64(1 << 40); b.Loop(); index++ {
		b.StopTimer()
		t.start()
		if err := m.StartVerification(index); err != nil { // in production, this call blocks Apply, but WaitForStateHash below does not
			b.Fatal(err)
		}
		if _, err := m.WaitForStateHash(b.Context(), index); err != nil {
			b.Fatal(err)
		}
		t.stop()
		t.jobCount += 40 * jobsPerEntry
		b.StartTimer()
	}
	t.report()
}
