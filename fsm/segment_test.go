package fsm_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// segmentComparison applies the same commands to two machines. One stores every job in its own row,
// and the other packs completed jobs into segments.
type segmentComparison struct {
	t               *testing.T
	rng             *rand.Rand
	withoutSegments *machinetest.Harness
	withSegments    *machinetest.Harness
	activeAttempts  map[job.ID]job.Fence // fencing tokens of dispatched jobs
	lastID          job.ID
	waitingJobs     []job.ID
}

func newSegmentComparison(t *testing.T) *segmentComparison {
	t.Helper()
	c := &segmentComparison{t: t, rng: rand.New(rand.NewPCG(1, 2)), withoutSegments: machinetest.New(t, fsm.Config{}.WithoutSegments()), withSegments: machinetest.New(t, fsm.Config{}), activeAttempts: map[job.ID]job.Fence{}}
	return c
}

func (c *segmentComparison) apply(commands ...command.Command) []command.Result {
	c.t.Helper()
	a, b := c.withoutSegments.Apply(commands...), c.withSegments.Apply(commands...)
	if !reflect.DeepEqual(a, b) {
		c.t.Fatalf("%+v\n%+v", a, b)
	}
	return a
}

// runWorkload submits n varied jobs and finishes most of the waiting jobs in random order.
func (c *segmentComparison) runWorkload(n int) {
	c.t.Helper()
	var submits []command.Command
	for range n {
		submits = append(submits, machinetest.SubmitCommand(func(s *model.Spec) {
			s.Type = fmt.Sprint("type", c.rng.IntN(3))
			s.Queue = []string{"default", "mail", "reports"}[c.rng.IntN(3)]
			s.MaxAttempts = 1
			switch c.rng.IntN(20) {
			case 0:
				s.Tags = []string{"red", "blue"}
			case 1:
				s.CorrelationID = "c1"
			case 2:
				s.Metadata = job.Labels{{Key: "env", Value: "prod"}}
			case 3:
				s.Retention = job.Duration(c.rng.IntN(3000)) + 1
			case 4:
				s.IdempotencyKey = fmt.Sprint("key", c.rng.Int64())
			case 5:
				s.Payload = job.JSON(`"` + strings.Repeat("long", 2000) + `"`)
			}
		}))
	}
	for _, r := range c.apply(submits...) {
		c.lastID = r.Job
		c.waitingJobs = append(c.waitingJobs, r.Job)
	}
	c.rng.Shuffle(len(c.waitingJobs), func(i, k int) { c.waitingJobs[i], c.waitingJobs[k] = c.waitingJobs[k], c.waitingJobs[i] })
	keep := len(c.waitingJobs) / 10
	var dispatches, ends []command.Command
	for _, id := range c.waitingJobs[keep:] {
		dispatches = append(dispatches, &command.Dispatch{Job: id, Assign: machinetest.Assignment()})
	}
	fence := job.Fence(c.apply(dispatches...)[0].Index)
	for _, id := range c.waitingJobs[keep:] {
		if c.rng.IntN(30) == 0 {
			c.apply(&command.AppendLog{Job: id, Fence: fence, Lines: []job.LogLine{{Seq: 1, Text: "line"}}})
		}
		outcome, next := job.OutcomeCompleted, job.Completed
		if c.rng.IntN(15) == 0 {
			outcome, next = job.OutcomeFailed, job.Failed
		}
		ends = append(ends, &command.FinishAttempt{Job: id, Fence: fence, Outcome: outcome, NextState: next, HandlerResult: job.HandlerResult{Result: job.JSON(`{"n":1}`)}})
	}
	c.apply(ends...)
	if c.rng.IntN(2) == 0 {
		c.withSegments.Flush()
	}
	// Give a few jobs their first log line. Some of these jobs may already be finished and packed
	// into a segment, which must then be rewritten.
	for range 5 {
		id := c.waitingJobs[keep+c.rng.IntN(len(c.waitingJobs)-keep)]
		c.apply(&command.AppendLog{Job: id, Fence: fence, Agent: machinetest.Assignment().Agent, Lines: []job.LogLine{{Seq: 1, Text: "late"}}})
	}
	c.waitingJobs = c.waitingJobs[:keep]
}

// countSegments examines the database of c.withSegments. It returns the number of segments, and the
// number of completed jobs that are still stored as individual rows.
func (c *segmentComparison) countSegments() (segments, loose int) {
	c.t.Helper()
	c.withSegments.Flush()
	err := c.withSegments.Live().DB.ScanPool.QueryRowContext(c.t.Context(), "SELECT (SELECT count(*) FROM segments), (SELECT count(*) FROM jobs WHERE state = 5)").Scan(&segments, &loose)
	if err != nil {
		c.t.Fatal(err)
	}
	return segments, loose
}

// compareQueryResults runs every multi-job query on both machines and compares the results.
func (c *segmentComparison) compareQueryResults() {
	c.t.Helper()
	c.withoutSegments.Flush()
	c.withSegments.Flush()
	index := c.apply(&command.VerifyState{})[0].Index
	if !bytes.Equal(c.withoutSegments.StateHashAt(index), c.withSegments.StateHashAt(index)) {
		c.t.Error("the state hashes differ with and without segments")
	}
	mid := c.withoutSegments.Now - 5
	for _, f := range []model.JobFilter{
		{},
		{States: []job.State{job.Completed}},
		{States: []job.State{job.Completed, job.Failed, job.Pending}},
		{States: []job.State{job.Failed}},
		{Queues: []string{"mail", "nowhere"}},
		{Queues: []string{"nowhere"}},
		{Types: []string{"type1"}},
		{Types: []string{"type"}},
		{Tags: []string{"red"}},
		{Tags: []string{"blue", "green"}},
		{CorrelationID: "c1"},
		{Metadata: job.Labels{{Key: "env", Value: "prod"}}},
		{Agents: []string{"agent-1"}, Types: []string{"type2"}},
		{Agents: []string{"agent-2"}},
		{ErrorKinds: []string{"x"}},
		{CreatedAfter: mid},
		{CreatedBefore: mid},
		{FinishedAfter: mid},
		{FinishedBefore: mid, Queues: []string{"reports"}},
		{Namespace: "other"},
		{Text: "LONGLONG"},
		{Text: "type0", States: []job.State{job.Completed}},
	} {
		a, _, err := c.withoutSegments.Machine.Query().CountJobsWithin(c.t.Context(), f, 0)
		b, _, err2 := c.withSegments.Machine.Query().CountJobsWithin(c.t.Context(), f, 0)
		if a != b || err != nil || err2 != nil {
			c.t.Errorf("%+v: counted %d jobs without segments and %d with; errors %v, %v", f, a, b, err, err2)
		}
		for after, page := job.ID(0), 0; page < testenv.NormalOrLong(2, 4); page++ {
			a, nextA, err := c.withoutSegments.Machine.Query().ListJobsWithoutTimeout(c.t.Context(), f, after, 100)
			b, nextB, err2 := c.withSegments.Machine.Query().ListJobsWithoutTimeout(c.t.Context(), f, after, 100)
			if err != nil || err2 != nil || !reflect.DeepEqual(a, b) || nextA != nextB {
				c.t.Errorf("%+v after %d: pages differ: %d and %d jobs, cursors %d and %d, errors %v, %v", f, after, len(a), len(b), nextA, nextB, err, err2)
			}
			if after = nextA; after == 0 {
				break
			}
		}
	}
	for range testenv.NormalOrLong(5, 20) {
		after, through := job.ID(c.rng.Int64N(int64(c.lastID))), 1+job.ID(c.rng.Int64N(int64(c.lastID)))
		f := model.JobFilter{CreatedAfter: 1 + job.Time(c.rng.Int64N(int64(c.withoutSegments.Now))), CreatedBefore: 1 + job.Time(c.rng.Int64N(int64(c.withoutSegments.Now)))}
		if c.rng.IntN(2) == 0 {
			f.CreatedBefore = 0
		}
		a, _, err := c.withoutSegments.Machine.Query().SelectJobRevisions(c.t.Context(), f, after, through, 300, time.Minute)
		b, _, err2 := c.withSegments.Machine.Query().SelectJobRevisions(c.t.Context(), f, after, through, 300, time.Minute)
		if err != nil || err2 != nil || !slices.Equal(a, b) {
			c.t.Errorf("%+v after %d through %d: selections differ: %d and %d jobs, errors %v, %v", f, after, through, len(a), len(b), err, err2)
		}
	}
	for _, keep := range []job.Duration{0, 10, 1e9} {
		if a, b := jobsPastRetention(c.withoutSegments, keep), jobsPastRetention(c.withSegments, keep); !slices.Equal(a, b) {
			c.t.Errorf("retention %d ms: %d expired jobs without segments and %d with", keep, len(a), len(b))
		}
	}
	for range testenv.NormalOrLong(50, 300) {
		id := 1 + job.ID(c.rng.Int64N(int64(c.lastID)))
		a, err := c.withoutSegments.Machine.Job(c.t.Context(), id)
		b, err2 := c.withSegments.Machine.Job(c.t.Context(), id)
		if !reflect.DeepEqual(a, b) || (err == nil) != (err2 == nil) {
			c.t.Errorf("job %d differs:\n%+v, %v\n%+v, %v", id, a, err, b, err2)
		}
	}
}

// jobsPastRetention lists the completed jobs whose retention period has expired. The parameter
// "keep" is the default retention period.
func jobsPastRetention(h *machinetest.Harness, keep job.Duration) (ids []job.ID) {
	h.T.Helper()
	for _, j := range machinetest.FinishedJobs(h, false) {
		until := j.FinishedAt.Add(keep)
		if j.Retention != 0 {
			until = j.FinishedAt.Add(j.Retention)
		}
		if j.State == job.Completed && until <= h.Now {
			ids = append(ids, j.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func TestSegments(t *testing.T) {
	t.Parallel()
	testenv.SkipIfShort(t)
	c := newSegmentComparison(t)
	for range testenv.NormalOrLong(2, 12) {
		c.runWorkload(testenv.NormalOrLong(600, 1000))
	}
	c.compareQueryResults()
	if n, loose := c.countSegments(); n == 0 || loose > int(c.lastID)/2 {
		t.Fatalf("got %d segments and %d unpacked completed jobs, want most jobs packed", n, loose)
	}

	// Delete all jobs with low IDs, and a random sample of the rest.
	var all []job.ID
	for id := job.ID(1); id <= c.lastID; id++ {
		if id < testenv.NormalOrLong[job.ID](1050, 5000) || c.rng.IntN(50) == 0 {
			all = append(all, id)
		}
	}
	c.rng.Shuffle(len(all), func(i, k int) { all[i], all[k] = all[k], all[i] })
	for ids := range slices.Chunk(all, 500) {
		c.apply(&command.Delete{Jobs: ids})
		if c.rng.IntN(3) == 0 {
			c.withSegments.Flush()
		}
	}
	if testenv.IsLongRun() {
		c.compareQueryResults()
	}
	c.withSegments.Reopen()
	c.compareQueryResults()

	// Jobs that complete one at a time are stored as individual rows at first. They are packed into
	// a segment once enough of them have accumulated.
	before, _ := c.countSegments()
	for i := range testenv.NormalOrLong(300, 6000) {
		id := c.apply(machinetest.SubmitCommand(nil))[0].Job
		fence := c.apply(&command.Dispatch{Job: id, Assign: machinetest.Assignment()})[0].Index
		c.apply(&command.FinishAttempt{Job: id, Fence: job.Fence(fence), Outcome: job.OutcomeCompleted, NextState: job.Completed})
		c.lastID = id
		if i%20 == 0 {
			c.withSegments.Flush()
		}
	}
	if n, loose := c.countSegments(); n <= before || loose > testenv.NormalOrLong(256, 5000) {
		t.Errorf("got %d segments (previously %d) and %d unpacked completed jobs, want more jobs packed", n, before, loose)
	}
	c.compareQueryResults()
	checkRestorable(c.withSegments)
}
