package fsm

import (
	"bytes"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

// selectNumber flushes and runs a query that returns one number.
func (ha *harness) selectNumber(query string) (n int) {
	ha.t.Helper()
	ha.flush()
	if err := ha.machine.liveStore.DB.ScanPool.QueryRowContext(ha.t.Context(), query).Scan(&n); err != nil {
		ha.t.Fatal(err)
	}
	return n
}

// compactSegments lets enough time pass for the waiting ID ranges to be compacted.
func (ha *harness) compactSegments() {
	ha.t.Helper()
	for range 3 {
		ha.now += 61_000
		ha.apply()
		ha.flush()
	}
}

func (ha *harness) checkRestorable() {
	ha.t.Helper()
	path := filepath.Join(ha.t.TempDir(), "backup")
	if _, err := ha.machine.Backup(ha.t.Context(), path, time.Now(), "test"); err != nil {
		ha.t.Fatal(err)
	}
	info, err := backupfile.Verify(ha.t.Context(), path)
	if err == nil {
		err = strictDryRunRestore(ha.t.Context(), path, info)
	}
	if err != nil {
		ha.t.Error(err)
	}
}

// runRealisticJob runs a job with a key, a log, progress and a result, and returns that content.
// Each step has its own log entry and time.
func (ha *harness) runRealisticJob(g *workload.Generator, rng *rand.Rand) (content []byte) {
	ha.t.Helper()
	key, payload, result := g.Key(), g.JSON(200), g.JSON(1024)
	submit := idempotentSubmit(key, g.Key()[:16])
	submit.Spec.Payload = payload
	id := ha.mustApply(submit).Job
	fence := ha.dispatch(id)
	content = slices.Concat([]byte(key), payload, result)
	lines := make([]job.LogLine, 10)
	for i := range lines {
		ha.now += job.Time(rng.IntN(5))
		lines[i] = job.LogLine{Time: ha.now, Level: "info", Text: g.LogLine()}
		content = append(content, lines[i].Text...)
	}
	ha.mustApply(&command.AppendLog{Job: id, Fence: fence, Lines: lines})
	ha.mustApply(&command.SetProgress{Job: id, Fence: fence, Progress: job.Progress{Percent: 50}})
	ha.mustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, Result: result, LastLogLineSeq: 10})
	return content
}

// TestStorageOverhead compares the used pages of the database with the jobs' content, compressed as
// one stream. It omits the event feed and the history, which have their own size limits.
func TestStorageOverhead(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	jobs := testenv.NormalOrLong(1023, 2047) // whole ID ranges
	const usedBytes = "SELECT sum(pgsize) FROM dbstat WHERE name <> 'feed' AND name NOT LIKE 'history%' AND name "
	loads := map[string]int{"frequent flushes": 20}
	if testenv.IsLongRun() {
		loads["trickle"], loads["heavy load"] = 3, 1000
	}
	for name, jobsPerFlush := range loads {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHarness(t, Config{FlushInterval: time.Hour}) // background flushes would make the sizes depend on timing
			h.now = 1_800_000_000_000
			empty := h.selectNumber(usedBytes + "NOT LIKE 'key%'")
			g, rng := workload.New(1), rand.New(rand.NewPCG(1, 2))
			var content []byte
			for i := range jobs {
				content = append(content, h.runRealisticJob(g, rng)...)
				if i%jobsPerFlush == 0 {
					h.flush()
				}
			}
			h.mustApply(submitCommand(nil))
			h.reopen()
			h.compactSegments()
			if n := h.selectNumber("SELECT count(*) FROM jobs WHERE state = 5"); n != 0 {
				t.Errorf("%d completed jobs are not packed", n)
			}
			encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
			if err != nil {
				t.Fatal(err)
			}
			compressed := len(encoder.EncodeAll(content, nil)) / jobs
			stored := (h.selectNumber(usedBytes+"NOT LIKE 'key%'") - empty) / jobs
			t.Logf("bytes per job: content %d, compressed %d, stored %d (segment documents %d), key index %d", len(content)/jobs, compressed, stored,
				h.selectNumber("SELECT sum(length(doc)) FROM segments")/jobs, h.selectNumber(usedBytes+"LIKE 'key%'")/jobs)
			if stored-compressed > 120 {
				t.Errorf("the overhead is %d bytes per job without the key index, want at most 120", stored-compressed)
			}
		})
	}
}

func TestInlineLogsReadLikeChunkedLogs(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	c := &segmentComparison{t: t, withoutSegments: newHarness(t, Config{}), withSegments: newHarness(t, Config{})}
	chunked, h := c.withoutSegments, c.withSegments
	rng := rand.New(rand.NewPCG(1, 2))
	id := h.mustApply(submitCommand(nil)).Job
	chunked.mustApply(submitCommand(func(s *model.Spec) { s.Payload, s.PayloadBytes = nil, make([]byte, jobs.MaxJobBytesWithInlineLogs) })) // too large for inline logs
	for attempt := range job.MaxAttemptsKept + 3 {
		fence := job.Fence(c.apply(&command.Dispatch{Job: id, Assign: testAssignment()})[0].Index)
		var seq int64
		for range max(1, 8-attempt) {
			lines := logLines(max(1, int(seq)+rng.IntN(4)), 3, []int{10, 600}[attempt%2])
			lines[0].DroppedLines, lines[0].DroppedBytes = 3, 90
			lines[1].Level, lines[1].Continued, lines[2].Time = "custom", true, job.Time(rng.Int64())
			seq = c.apply(&command.AppendLog{Job: id, Fence: fence, Lines: lines})[0].LastLogLineSeq
		}
		if got := h.lastLogLineSeq(id, fence); got != seq {
			t.Fatalf("got last line %d, want %d", got, seq)
		}
		c.apply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeLost, NextState: job.Pending, LastLogLineSeq: seq + rng.Int64N(2)})
		if attempt < 2 && h.selectNumber("SELECT count(*) FROM log_heads") != attempt {
			t.Error("want a short log in the job's row and a long log in chunks")
		}
		if attempt > testenv.NormalOrLong(2, 8) && attempt < job.MaxAttemptsKept {
			continue
		}
		h.reopen()
		for _, q := range []query.LogQuery{{AttemptNumber: -1}, {TailLines: 2}, {AfterSeq: 2, Limit: 3}} {
			if !slices.Equal(h.readJobLog(id, q), chunked.readJobLog(id, q)) {
				t.Fatalf("attempt %d: the logs differ for %+v", attempt+1, q)
			}
		}
	}
	if got := h.selectNumber("SELECT max(length(doc)) FROM log_chunks"); got > 600 {
		t.Errorf("a chunk with several 600-byte lines takes %d bytes, want it compressed", got)
	}
	h.checkRestorable()
}

// runOwnedJobs completes the jobs of a batch and of two schedules in random order. Every job logs.
func (ha *harness) runOwnedJobs(jobsPerFlush int) (batch job.ID, ids []job.ID) {
	ha.t.Helper()
	ha.mustApply(createBatchCommand(100))
	for _, name := range []string{"a", "ab"} {
		c := &command.SetSchedule{Name: name, TickCursor: ha.now, NextTickAt: ha.now + 1, Spec: model.ScheduleSpec{
			Expressions: []string{"@daily"}, Overlap: job.OverlapAllow, Template: model.Template{Spec: model.Spec{Type: "x"}},
		}}
		model.NormalizeScheduleSpec(&c.Spec)
		ha.mustApply(c)
	}
	for i := range 100 {
		ha.mustApply(&command.TriggerSchedule{Schedule: "ab"[:1+i%2]})
		if i == 50 {
			ha.submitAndCompleteJobs(1024)
		}
	}
	ha.submitAndCompleteJobs(1024)
	ids = ha.listJobIDsInPages(model.JobFilter{States: []job.State{job.Pending}})
	for n, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(ids)) {
		fence := ha.dispatch(ids[i])
		ha.mustApply(&command.AppendLog{Job: ids[i], Fence: fence, Lines: logLines(1, 1+100*(i%50/49), 100)})
		ha.finishAttempt(ids[i], job.OutcomeCompleted, job.Completed, nil)
		if n%jobsPerFlush == 0 {
			ha.flush()
		}
	}
	return ha.job(ids[len(ids)-1]).Batch, ids
}

func (ha *harness) listJobIDsInPages(f model.JobFilter) (ids []job.ID) {
	ha.t.Helper()
	ha.flush()
	for after := job.ID(0); ; {
		jobs, next, err := ha.machine.Query().ListJobsWithoutTimeout(ha.t.Context(), f, after, 17)
		if err != nil {
			ha.t.Fatal(err)
		}
		for _, j := range jobs {
			ids = append(ids, j.ID)
		}
		if after = next; next == 0 {
			return ids
		}
	}
}

func (ha *harness) checkOwnedJobLists(batch job.ID, ids []job.ID) {
	ha.t.Helper()
	for _, f := range []model.JobFilter{{Batches: []job.ID{batch}}, {Schedules: []string{"a"}}, {Schedules: []string{"ab", "none", "a"}}} {
		want := slices.DeleteFunc(slices.Clone(ids), func(id job.ID) bool { return !f.Matches(ha.job(id)) })
		if got := ha.listJobIDsInPages(f); len(want) == 0 || !slices.Equal(got, want) {
			ha.t.Errorf("%+v: got jobs %v, want %v", f, got, want)
		}
		selected, _, err := ha.machine.Query().SelectJobRevisions(ha.t.Context(), f, 0, ids[0], 1000, time.Minute)
		if err != nil || len(selected) != len(want) {
			ha.t.Errorf("%+v: selected %d jobs (error %v), want %d", f, len(selected), err, len(want))
		}
	}
}

func TestPackedJobsOfSchedulesAndBatches(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	var hashes [][]byte
	for _, jobsPerFlush := range []int{5, 70} {
		h := newHarness(t, Config{})
		batch, ids := h.runOwnedJobs(jobsPerFlush)
		h.checkOwnedJobLists(batch, ids)
		late := h.job(ids[150])
		h.mustApply(&command.AppendLog{Job: late.ID, Fence: late.Fence, Agent: late.Agent, Lines: logLines(2, 1, 10)})
		h.mustApply(&command.Delete{Jobs: ids[:10]})
		h.checkRestorable()
		hashes = append(hashes, h.stateHashAt(h.mustApply(&command.VerifyState{}).Index))
		h.compactSegments()
		h.checkOwnedJobLists(batch, ids[10:])
		if n := h.selectNumber("SELECT count(*) FROM jobs WHERE schedule IS NOT NULL OR batch IS NOT NULL"); n != 0 {
			t.Errorf("%d jobs are not packed", n)
		}
		if got := h.readJobLog(late.ID, query.LogQuery{}); len(got) != 2 {
			t.Errorf("got log %v, want a second line", got)
		}
		h.mustApply(&command.Delete{Jobs: ids})
		if n := h.selectNumber("SELECT (SELECT count(*) FROM segment_owners) + (SELECT count(*) FROM log_chunks)"); n != 0 {
			t.Errorf("deleted jobs left %d rows behind", n)
		}
	}
	if !bytes.Equal(hashes[0], hashes[1]) {
		t.Error("the state hash depends on the timing of flushes")
	}
}

func TestFinishedRowsAreCompressed(t *testing.T) {
	t.Parallel()
	text := strings.Repeat("needle in a haystack ", 5000)
	for _, finish := range []command.FinishAttempt{
		{Outcome: job.OutcomeCompleted, NextState: job.Completed, ResultBytes: []byte(text)},
		{Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "error", Stack: text}},
	} {
		h := newHarness(t, Config{})
		id := h.mustApply(submitCommand(nil)).Job
		finish.Job, finish.Fence = id, h.dispatch(id)
		h.mustApply(&finish)
		want := h.job(id)
		if n := h.selectNumber("SELECT length(doc) FROM jobs"); n > 1000 {
			t.Errorf("the %s job takes %d bytes", want.State, n)
		}
		if n := h.machine.liveStore.Tables.Jobs.JobBytesWithoutLoading(id); n < len(text) {
			t.Errorf("loading the job is estimated at %d bytes, want its uncompressed size", n)
		}
		if !reflect.DeepEqual(h.job(id), want) || len(h.listJobIDsInPages(model.JobFilter{Types: []string{want.Type}})) != 1 {
			t.Errorf("the %s job cannot be read back", want.State)
		}
		h.checkRestorable()
	}
}
