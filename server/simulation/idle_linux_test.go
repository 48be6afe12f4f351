package simulation

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workload"
)

// The tests in this file measure the whole process, so they must not run in parallel with others.

var (
	flagIdleJobs = flag.Int("idle-jobs", 200_000, "number of finished jobs in TestIdleReadsOfLargeNode")
	flagIdleTime = flag.Duration("idle-time", 2*time.Minute, "how long TestIdleReadsOfLargeNode measures")
)

// bytesRead returns the bytes that this process has read with system calls.
func bytesRead(t *testing.T) (n int64) {
	t.Helper()
	text, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Skipf("this kernel does not count reads: %v", err)
	}
	if _, err := fmt.Sscanf(string(text), "rchar: %d", &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// historyWriter stores finished work with commands. The leader's services must not be running.
type historyWriter struct {
	apply   func(...command.Command) []command.Result
	content *workload.Generator
}

func (w *historyWriter) applyEach(n int, f func(i int) command.Command) []command.Result {
	commands := make([]command.Command, n)
	for i := range commands {
		commands[i] = f(i)
	}
	return w.apply(commands...)
}

// addJobs adds n jobs that have one log line each and finish as specified.
func (w *historyWriter) addJobs(n int, end command.FinishAttempt, change func(i int, s *model.Spec)) {
	jobs := w.applyEach(n, func(i int) command.Command {
		s := model.Spec{Type: "work", Priority: job.DefaultPriority, MaxAttempts: 1, Payload: w.content.JSON(200)}
		change(i, &s)
		model.NormalizeSpec(&s)
		return &command.Submit{Spec: s}
	})
	attempts := w.applyEach(n, func(i int) command.Command {
		return &command.Dispatch{Job: jobs[i].Job, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}}
	})
	w.applyEach(2*n, func(i int) command.Command {
		c := end
		if c.Job, c.Fence = jobs[i/2].Job, job.Fence(attempts[i/2].Index); i%2 == 1 {
			return &c
		}
		return &command.AppendLog{Job: c.Job, Fence: c.Fence, Lines: []job.LogLine{{Seq: 1, Time: job.TimeOf(time.Now()), Level: "info", Text: w.content.LogLine()}}}
	})
}

var completion = command.FinishAttempt{Outcome: job.OutcomeCompleted, NextState: job.Completed}

// addKeptJobs adds completed jobs. Three quarters are in the queue "short", and outlive its
// retention period for various reasons.
func (w *historyWriter) addKeptJobs(n int) {
	w.addJobs(n, completion, func(i int, s *model.Spec) {
		switch i % 4 {
		case 1:
			s.Queue, s.IdempotencyKey = "short", w.content.Key()
		case 2:
			s.Queue, s.Retention = "short", job.Day+job.Duration(i)
		case 3:
			s.Queue, s.Unique = "short", &model.Unique{Digest: w.content.Key(), Period: job.Day}
		}
	})
}

// addRuns adds n runs, each with a child that is kept only for the sake of its parent.
func (w *historyWriter) addRuns(n int) {
	parents := w.applyEach(n, func(int) command.Command {
		return &command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Input: w.content.JSON(300)}}
	})
	children := w.applyEach(n, func(i int) command.Command {
		return &command.StartRun{Spec: model.RunSpec{
			Workflow: "w", Version: 1, Depth: 2, Input: w.content.JSON(300), Retention: job.Second,
			Parent: &job.StepRef{Run: parents[i].Job, Step: "a", Item: int64(i % 2)},
		}}
	})
	end := model.RunTransition{Status: model.RunStatus{State: job.RunCompleted, FinishedAt: job.TimeOf(time.Now())}, RunEnded: true}
	w.applyEach(n, func(i int) command.Command {
		c := &command.AdvanceRun{Run: parents[i].Job, Transition: end}
		c.Transition.ChangedSteps = []model.RunStep{{ID: "a", State: job.StepCompleted, Run: children[i].Job}}
		return c
	})
	w.applyEach(n, func(i int) command.Command { return &command.AdvanceRun{Run: children[i].Job, Transition: end} })
}

func (w *historyWriter) addArtifact(n int, retention job.Duration) (digest string) {
	digest = fmt.Sprintf("sha256:%064d", n)
	w.apply(&command.StartUpload{Upload: fmt.Sprint(n), Digest: digest, Size: 1, Retention: retention, QuotaBytes: 1 << 30},
		&command.AppendUpload{Upload: fmt.Sprint(n), Digest: digest, Data: []byte("x")})
	return digest
}

// addEveryKind adds history that is proportional to n, and a constant amount that expires in a second.
func (w *historyWriter) addEveryKind(n int) (expiringArtifact string) {
	w.apply(&command.SetRetention{Queue: "short", Retention: &job.Retention{Completed: job.Second}},
		&command.SetWorkflow{Name: "w", Source: []byte("name: w\nsteps: [{id: a, sleep: 1s}]")})
	referenced := w.addArtifact(0, job.Second)
	w.addJobs(1, completion, func(_ int, s *model.Spec) { s.Queue = "short" })
	w.addKeptJobs(2 * n)
	w.addJobs(n, command.FinishAttempt{Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "error", Message: "failed"}},
		func(_ int, s *model.Spec) { s.Payload = job.JSON(`"` + referenced + `"`) })
	w.addRuns(n / 2)
	w.applyEach(n, func(int) command.Command { return &command.CreateBatch{} })
	w.applyEach(n, func(int) command.Command { return &command.CreateBatch{KeepOpen: true} })
	for i := range n / 20 {
		w.addArtifact(2+i, job.Day)
	}
	return w.addArtifact(1, job.Second)
}

// idle runs the node without jobs, but with an alert and a metrics scrape every 15 seconds.
func (e *episode) idle(d time.Duration) {
	send := func(method, path, body string) {
		e.send(operation{MethodOrAction: method, Path: path, Body: body, MustSucceed: true})
	}
	send(http.MethodPut, "/v1/channels/pager", `{"type": "webhook", "url": "http://127.0.0.1:9/"}`)
	send(http.MethodPut, "/v1/alerts/all", `{"channel": "pager", "min_severity": "info"}`)
	for start := time.Now(); time.Since(start) < d; time.Sleep(15 * time.Second) {
		for _, path := range []string{"/metrics", "/v1/health", "/v1/overview"} {
			send(http.MethodGet, path, "")
		}
	}
}

// TestIdleReadsDoNotGrowWithHistory measures a leader change and the first sweep on a node with cold
// caches, so even a task that reads the history only once makes it fail.
func TestIdleReadsDoNotGrowWithHistory(t *testing.T) {
	testenv.SkipIfShort(t)
	measure := func(n int) (read int64) {
		synctest.Test(t, func(t *testing.T) {
			e := newEpisode(t, 2)
			e.log = nil
			e.startCluster(1)
			defer e.stop()
			var artifact string
			e.whileSuspended(func() { artifact = e.newHistoryWriter().addEveryKind(n) })
			time.Sleep(5 * time.Second)
			e.execute(operation{MethodOrAction: doRestart})
			node := e.leader()
			read = -bytesRead(t)
			e.execute(operation{MethodOrAction: doSuspend})
			e.idle(75 * time.Second)
			read += bytesRead(t)
			if q, err := node.machine.Queue("short"); err != nil || q.CountsByState[job.Completed] != int64(n)*3/2 {
				t.Errorf("job counts = %v, %v; want only the expired job deleted", q.CountsByState, err)
			}
			if _, err := node.machine.Query().Artifact(t.Context(), "", artifact); job.KindOf(err) != job.NotFound {
				t.Errorf("looking up the expired artifact: error = %v, want not found", err)
			}
		})
		return read
	}
	bytesRead(t) // skips the test if reads are not counted
	small, large := measure(400), measure(testSize(800, 4000, 4000))
	t.Logf("read %d bytes with a small history and %d bytes with a large one", small, large)
	if large > small+768<<10 { // B-trees are deeper, and each connection has its own cache
		t.Error("reads grow with the history")
	}
}

func (e *episode) newHistoryWriter() *historyWriter {
	propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
		for ; ; time.Sleep(10 * time.Millisecond) {
			if results, err := e.leader().raft.Propose(ctx, items...); job.KindOf(err) != job.Overloaded {
				return results, err
			}
		}
	}
	return &historyWriter{content: workload.New(1), apply: func(c ...command.Command) []command.Result { return fsmtest.MustPropose(e.t, propose, c...) }}
}

// TestIdleReadsOfLargeNode measures a node with a large history. It then expires all jobs and waits
// until they are deleted.
func TestIdleReadsOfLargeNode(t *testing.T) {
	testenv.RequireLong(t, "stores a large history")
	const jobsPerEntry = 500
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, 2)
		e.log = nil
		e.startCluster(1)
		defer e.stop()
		w := e.newHistoryWriter()
		e.whileSuspended(func() {
			w.apply(&command.SetRetention{Queue: "short", Retention: &job.Retention{Completed: job.Second}})
			for range *flagIdleJobs / jobsPerEntry {
				w.addJobs(jobsPerEntry, completion, func(i int, s *model.Spec) {
					if i%2 == 0 {
						s.Queue, s.IdempotencyKey = "short", w.content.Key()
					}
				})
			}
		})
		e.execute(operation{MethodOrAction: doRestart})
		time.Sleep(30 * time.Second) // excludes the work of starting, but not the first sweep
		before, since := bytesRead(t), time.Now()
		e.idle(*flagIdleTime)
		perMinute := float64(bytesRead(t)-before) / time.Since(since).Minutes()
		t.Logf("%d finished jobs with logs: read %.0f bytes a minute", *flagIdleJobs, perMinute)
		if perMinute >= 1e6 {
			t.Error("want less than 1 MB a minute")
		}

		w.apply(&command.SetSettings{Set: []model.SettingValue{{Name: "retention_completed", Value: int64(job.Minute)}, {Name: "idempotency_key_lifetime", Value: int64(job.Minute)}}})
		e.cluster.Eventually("the jobs to be deleted", func() error {
			for _, q := range e.leader().machine.Queues() {
				if n := q.CountsByState[job.Completed]; n > 0 {
					return fmt.Errorf("%d remain", n)
				}
			}
			return nil
		})
	})
}
