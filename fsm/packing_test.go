package fsm_test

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
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

// compactSegments lets enough time pass for the waiting ID ranges to be compacted.
func compactSegments(ha *machinetest.Harness) {
	ha.T.Helper()
	for range 3 {
		ha.Now += 61_000
		ha.Apply()
		ha.Flush()
	}
}

func checkRestorable(ha *machinetest.Harness) {
	ha.T.Helper()
	path := filepath.Join(ha.T.TempDir(), "backup")
	if _, err := ha.Machine.Backup(ha.T.Context(), path, time.Now(), "test"); err != nil {
		ha.T.Fatal(err)
	}
	info, err := backupfile.Verify(ha.T.Context(), path)
	if err == nil {
		err = machinetest.StrictDryRunRestore(ha.T.Context(), path, info)
	}
	if err != nil {
		ha.T.Error(err)
	}
}

// runRealisticJob runs a job with a key, a log, progress and a result, and returns that content.
// Each step has its own log entry and time.
func runRealisticJob(ha *machinetest.Harness, g *workload.Generator, rng *rand.Rand) (content []byte) {
	ha.T.Helper()
	key, payload, result := g.Key(), g.JSON(200), g.JSON(1024)
	submit := machinetest.IdempotentSubmit(key, g.Key()[:16])
	submit.Spec.Payload = payload
	id := ha.MustApply(submit).Job
	fence := ha.Dispatch(id)
	content = slices.Concat([]byte(key), payload, result)
	lines := make([]job.LogLine, 10)
	for i := range lines {
		ha.Now += job.Time(rng.IntN(5))
		lines[i] = job.LogLine{Time: ha.Now, Level: "info", Text: g.LogLine()}
		content = append(content, lines[i].Text...)
	}
	ha.MustApply(&command.AppendLog{Job: id, Fence: fence, Lines: lines})
	ha.MustApply(&command.SetProgress{Job: id, Fence: fence, Progress: job.Progress{Percent: 50}})
	ha.MustApply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: result}, LastLogLineSeq: 10})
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
			h := machinetest.New(t, fsm.Config{FlushInterval: time.Hour}) // background flushes would make the sizes depend on timing
			h.Now = 1_800_000_000_000
			empty := h.SelectNumber(usedBytes + "NOT LIKE 'key%'")
			g, rng := workload.New(1), rand.New(rand.NewPCG(1, 2))
			var content []byte
			for i := range jobs {
				content = append(content, runRealisticJob(h, g, rng)...)
				if i%jobsPerFlush == 0 {
					h.Flush()
				}
			}
			h.MustApply(machinetest.SubmitCommand(nil))
			h.Reopen()
			compactSegments(h)
			if n := h.SelectNumber("SELECT count(*) FROM jobs WHERE state = 5"); n != 0 {
				t.Errorf("%d completed jobs are not packed", n)
			}
			encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
			if err != nil {
				t.Fatal(err)
			}
			compressed := len(encoder.EncodeAll(content, nil)) / jobs
			stored := (h.SelectNumber(usedBytes+"NOT LIKE 'key%'") - empty) / jobs
			t.Logf("bytes per job: content %d, compressed %d, stored %d (segment documents %d), key index %d", len(content)/jobs, compressed, stored,
				h.SelectNumber("SELECT sum(length(doc)) FROM segments")/jobs, h.SelectNumber(usedBytes+"LIKE 'key%'")/jobs)
			limit := compressed + 120
			limit += limit / 16 // the text filter
			if stored > limit {
				t.Errorf("a job takes %d bytes without the key index, want at most %d", stored, limit)
			}
		})
	}
}

func TestInlineLogsReadLikeChunkedLogs(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	c := &segmentComparison{t: t, withoutSegments: machinetest.New(t, fsm.Config{}), withSegments: machinetest.New(t, fsm.Config{})}
	chunked, h := c.withoutSegments, c.withSegments
	rng := rand.New(rand.NewPCG(1, 2))
	id := h.MustApply(machinetest.SubmitCommand(nil)).Job
	chunked.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Payload, s.PayloadBytes = nil, make([]byte, jobs.MaxJobBytesWithInlineLogs) })) // too large for inline logs
	for attempt := range job.MaxAttemptsKept + 3 {
		fence := job.Fence(c.apply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()})[0].Index)
		var seq int64
		for range max(1, 8-attempt) {
			lines := machinetest.LogLines(max(1, int(seq)+rng.IntN(4)), 3, []int{10, 600}[attempt%2])
			lines[0].DroppedLines, lines[0].DroppedBytes = 3, 90
			lines[1].Level, lines[1].Continued, lines[2].Time = "custom", true, job.Time(rng.Int64())
			seq = c.apply(&command.AppendLog{Job: id, Fence: fence, Lines: lines})[0].LastLogLineSeq
		}
		if got := lastLogLineSeq(h, id, fence); got != seq {
			t.Fatalf("got last line %d, want %d", got, seq)
		}
		c.apply(&command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeLost, NextState: job.Pending, LastLogLineSeq: seq + rng.Int64N(2)})
		if attempt < 2 && h.SelectNumber("SELECT count(*) FROM log_heads") != attempt {
			t.Error("want a short log in the job's row and a long log in chunks")
		}
		if attempt > testenv.NormalOrLong(2, 8) && attempt < job.MaxAttemptsKept {
			continue
		}
		h.Reopen()
		for _, q := range []query.LogQuery{{AttemptNumber: -1}, {TailLines: 2}, {AfterSeq: 2, Limit: 3}} {
			if !slices.Equal(h.ReadJobLog(id, q), chunked.ReadJobLog(id, q)) {
				t.Fatalf("attempt %d: the logs differ for %+v", attempt+1, q)
			}
		}
	}
	if got := h.SelectNumber("SELECT max(length(doc)) FROM log_chunks"); got > 600 {
		t.Errorf("a chunk with several 600-byte lines takes %d bytes, want it compressed", got)
	}
	checkRestorable(h)
}

// runOwnedJobs completes the jobs of a batch and of two schedules in random order. Every job logs.
func runOwnedJobs(ha *machinetest.Harness, jobsPerFlush int) (batch job.ID, ids []job.ID) {
	ha.T.Helper()
	ha.MustApply(machinetest.CreateBatchCommand(100))
	for _, name := range []string{"a", "ab"} {
		c := &command.SetSchedule{Name: name, TickCursor: ha.Now, NextTickAt: ha.Now + 1, Spec: model.ScheduleSpec{
			Expressions: []string{"@daily"}, Overlap: job.OverlapAllow, Template: model.Template{Spec: model.Spec{Type: "x"}},
		}}
		model.NormalizeScheduleSpec(&c.Spec)
		ha.MustApply(c)
	}
	for i := range 100 {
		ha.MustApply(&command.TriggerSchedule{Schedule: "ab"[:1+i%2]})
		if i == 50 {
			ha.SubmitAndCompleteJobs(1024)
		}
	}
	ha.SubmitAndCompleteJobs(1024)
	ids = listJobIDsInPages(ha, model.JobFilter{States: []job.State{job.Pending}})
	for n, i := range rand.New(rand.NewPCG(1, 2)).Perm(len(ids)) {
		fence := ha.Dispatch(ids[i])
		ha.MustApply(&command.AppendLog{Job: ids[i], Fence: fence, Lines: machinetest.LogLines(1, 1+100*(i%50/49), 100)})
		ha.FinishAttempt(ids[i], job.OutcomeCompleted, job.Completed, nil)
		if n%jobsPerFlush == 0 {
			ha.Flush()
		}
	}
	return ha.Job(ids[len(ids)-1]).Batch, ids
}

func listJobIDsInPages(ha *machinetest.Harness, f model.JobFilter) (ids []job.ID) {
	ha.T.Helper()
	ha.Flush()
	for after := job.ID(0); ; {
		jobs, next, err := ha.Machine.Query().ListJobsWithoutTimeout(ha.T.Context(), f, after, 17)
		if err != nil {
			ha.T.Fatal(err)
		}
		for _, j := range jobs {
			ids = append(ids, j.ID)
		}
		if after = next; next == 0 {
			return ids
		}
	}
}

func checkOwnedJobLists(ha *machinetest.Harness, batch job.ID, ids []job.ID) {
	ha.T.Helper()
	for _, f := range []model.JobFilter{{Batches: []job.ID{batch}}, {Schedules: []string{"a"}}, {Schedules: []string{"ab", "none", "a"}}} {
		want := slices.DeleteFunc(slices.Clone(ids), func(id job.ID) bool { return !f.Matches(ha.Job(id)) })
		if got := listJobIDsInPages(ha, f); len(want) == 0 || !slices.Equal(got, want) {
			ha.T.Errorf("%+v: got jobs %v, want %v", f, got, want)
		}
		selected, _, err := ha.Machine.Query().SelectJobRevisions(ha.T.Context(), f, 0, ids[0], 1000, time.Minute)
		if err != nil || len(selected) != len(want) {
			ha.T.Errorf("%+v: selected %d jobs (error %v), want %d", f, len(selected), err, len(want))
		}
	}
}

func TestPackedJobsOfSchedulesAndBatches(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	var hashes [][]byte
	for _, jobsPerFlush := range []int{5, 70} {
		h := machinetest.New(t, fsm.Config{})
		batch, ids := runOwnedJobs(h, jobsPerFlush)
		checkOwnedJobLists(h, batch, ids)
		late := h.Job(ids[150])
		h.MustApply(&command.AppendLog{Job: late.ID, Fence: late.Fence, Agent: late.Agent, Lines: machinetest.LogLines(2, 1, 10)})
		h.MustApply(&command.Delete{Jobs: ids[:10]})
		checkRestorable(h)
		hashes = append(hashes, h.StateHashAt(h.MustApply(&command.VerifyState{}).Index))
		compactSegments(h)
		checkOwnedJobLists(h, batch, ids[10:])
		if n := h.SelectNumber("SELECT count(*) FROM jobs WHERE schedule IS NOT NULL OR batch IS NOT NULL"); n != 0 {
			t.Errorf("%d jobs are not packed", n)
		}
		if got := h.ReadJobLog(late.ID, query.LogQuery{}); len(got) != 2 {
			t.Errorf("got log %v, want a second line", got)
		}
		h.MustApply(&command.Delete{Jobs: ids})
		if n := h.SelectNumber("SELECT (SELECT count(*) FROM segment_owners) + (SELECT count(*) FROM log_chunks)"); n != 0 {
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
		{Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{ResultBytes: []byte(text)}},
		{Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "error", Stack: text}},
	} {
		h := machinetest.New(t, fsm.Config{})
		id := h.MustApply(machinetest.SubmitCommand(nil)).Job
		finish.Job, finish.Fence = id, h.Dispatch(id)
		h.MustApply(&finish)
		want := h.Job(id)
		if n := h.SelectNumber("SELECT length(doc) FROM jobs"); n > 1000 {
			t.Errorf("the %s job takes %d bytes", want.State, n)
		}
		if n := h.Live().Tables.Jobs.JobBytesWithoutLoading(id); n < len(text) {
			t.Errorf("loading the job is estimated at %d bytes, want its uncompressed size", n)
		}
		if !reflect.DeepEqual(h.Job(id), want) || len(listJobIDsInPages(h, model.JobFilter{Types: []string{want.Type}})) != 1 {
			t.Errorf("the %s job cannot be read back", want.State)
		}
		checkRestorable(h)
	}
}
