package compat

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// version2Work identifies the work that uses what cluster version 2 stores. Released fixtures contain
// the names and values in this file, so changing one fails their checks.
type version2Work struct {
	// KeptReports are completed jobs with search terms and longRetention. The node packs them into segments.
	KeptReports []job.ID `json:"kept_reports"`
	// OrderedJobs share an ordering key. The first one waits for the signal "go".
	OrderedJobs []job.ID `json:"ordered_jobs"`
	// LockHolder waits for a child in pausedQueue that uses its lock. LockRival needs the same lock.
	LockHolder job.ID `json:"lock_holder"`
	LockRival  job.ID `json:"lock_rival"`
	// OpenBatch has a callback whose type computes an ordering key.
	OpenBatch job.ID `json:"open_batch"`
	// EditedJob is in pausedQueue, and its payload was changed once.
	EditedJob job.ID `json:"edited_job"`
	// InvalidEventRun was created as failed by a trigger, and has longRetention.
	InvalidEventRun job.ID `json:"invalid_event_run"`
	// RunOwner waits for a run, whose child NestedRun waits for the signal "go".
	RunOwner  job.ID `json:"run_owner"`
	NestedRun job.ID `json:"nested_run"`
	// RetriedChild is in pausedQueue. It was retried after its parent had completed.
	RetriedChild job.ID `json:"retried_child"`
}

const (
	// pausedQueue keeps jobs unfinished while the fixtures are generated.
	pausedQueue = "paused"
	// longRetention is the longest retention that a node accepts.
	longRetention = 36500 * 24 * time.Hour
	reportCount   = 150
)

// waitingSubmission creates manifest.WaitingJob.
var waitingSubmission = api.Submission{
	Type:          "durable",
	Tags:          []string{"urgent"},
	Metadata:      map[string]string{"customer": "17"},
	CorrelationID: "request-17",
}

var ledgerLock = []job.Concurrency{{Key: "ledger", Limit: 1}}

func version2Handlers(build string) func(*agent.Agent) {
	returnBuild := func(context.Context, *agent.Job[any]) (string, error) { return build, nil }
	return func(a *agent.Agent) {
		agent.Handle(a, "quick", returnBuild)
		agent.Handle(a, "invoice", returnBuild)
		agent.Handle(a, "await-signal", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			_, err := agent.WaitFor(ctx, "wait", "go")
			return build, err
		})
		agent.Handle(a, "hold-lock", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			first, err := agent.Step(ctx, "first", func(context.Context) (string, error) { return build, nil })
			if err != nil {
				return "", err
			}
			quick := task.Definition[any, string]{Type: "quick", Queue: pausedQueue, Concurrency: ledgerLock}
			child, err := agent.Invoke(ctx, "child", quick.With(nil))
			return first + " " + child, err
		})
		agent.Handle(a, "show-payload", func(_ context.Context, j *agent.Job[string]) (string, error) {
			return fmt.Sprintf("%s, version %d", j.Args, j.PayloadVersion), nil
		})
		agent.Handle(a, "own-run", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			return agent.Invoke(ctx, "run", agent.Workflow[string]("outer", nil))
		})
		agent.Handle(a, "show-tenant", func(_ context.Context, j *agent.Job[any]) (string, error) {
			return j.Metadata["tenant"], nil
		})
		agent.Handle(a, "ignore-failure", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			child := task.Definition[any, string]{Type: "fail-if-old", Queue: pausedQueue}.With(nil)
			_, err := agent.MapSettled(ctx, "child", []task.Child[string]{child})
			return build, err
		})
		agent.Handle(a, "fail-if-old", func(context.Context, *agent.Job[any]) (string, error) {
			if build == "old" {
				return "", agent.Permanent(errors.New("the old build cannot run this job"))
			}
			return build, nil
		})
	}
}

func version2AgentConfig() agent.Config {
	return agent.Config{ID: "version2-worker", Queues: []string{"default", pausedQueue}}
}

// createVersion2Work creates the work that checkVersion2Work finishes.
func createVersion2Work(t *testing.T, c *client.Client, url, tokenPath string) *version2Work {
	cfg := version2AgentConfig()
	cfg.Addrs = []string{url}
	cfg.TokenFile = tokenPath
	defer startAgent(t, cfg, version2Handlers("old"))()

	// The child must run once before its queue is paused.
	work := &version2Work{RetriedChild: createFailedChild(t, c)}
	check(t, c.Queues.Pause(t.Context(), pausedQueue, "holds unfinished work"))
	_, err := c.Jobs.Retry(t.Context(), work.RetriedChild)
	check(t, err)

	work.OrderedJobs = createOrderedJobs(t, c)
	work.LockHolder, work.LockRival = createLockHolder(t, c)
	work.OpenBatch = createOrderedTemplates(t, c)
	work.EditedJob = createEditedJob(t, c)
	work.InvalidEventRun = createInvalidEventRun(t, c)
	work.RunOwner, work.NestedRun = createNestedRun(t, c)
	work.KeptReports = createReports(t, c)
	return work
}

// checkVersion2Work finds and finishes the work of createVersion2Work. It must run before anything
// changes the jobs, because a node adds a job's search terms to row_terms again when it stores the job.
func checkVersion2Work(t *testing.T, cluster *simtest.Cluster, want manifest) {
	c, work := cluster.Client(), want.Version2
	checkSearches(t, c, want)

	cluster.StartAgent(version2AgentConfig(), version2Handlers("new"))
	checkOrderedJobs(t, c, work.OrderedJobs)
	checkOrderedTemplates(t, c, work.OpenBatch)
	checkTrigger(t, c, work.InvalidEventRun)

	_, err := c.Runs.Signal(t.Context(), work.NestedRun, "go", nil)
	check(t, err)
	wantResult(t, c, work.RunOwner, "acme")

	wantBlocked(t, c, work.LockRival)
	check(t, c.Queues.Resume(t.Context(), pausedQueue))
	wantStartOrder(t, wantResult(t, c, work.LockHolder, "old new"), wantResult(t, c, work.LockRival, "new"))
	wantResult(t, c, work.EditedJob, "corrected, version 1")
	wantResult(t, c, work.RetriedChild, "new")
}

// createReports completes enough jobs for several segments, and returns those with longRetention.
// The others expire as the fixtures age.
func createReports(t *testing.T, c *client.Client) (kept []job.ID) {
	for i := range reportCount {
		report := api.Submission{
			Type:           "report",
			Payload:        strings.Repeat("data", 20*i),
			IdempotencyKey: fmt.Sprint("report-", i),
			Tags:           []string{"expiring"},
			OrderingKey:    "expiring-reports",
		}
		isKept := i >= reportCount/2
		if isKept {
			report.Tags = []string{"kept"}
			report.OrderingKey = "kept-reports"
			report.Retention = longRetention
		}

		id := submit(t, c, report)
		wantResult(t, c, id, "old")
		if isKept {
			kept = append(kept, id)
		}
	}
	return kept
}

// checkSearches searches the rows for each kind of term, and the segments for two kinds.
func checkSearches(t *testing.T, c *client.Client, want manifest) {
	for query, wantIDs := range map[string][]job.ID{
		"tag=urgent":                {want.WaitingJob},
		"meta.customer=17":          {want.WaitingJob},
		"correlation_id=request-17": {want.WaitingJob},
		"ordering_key=account-7":    want.Version2.OrderedJobs,
		"tag=kept":                  want.Version2.KeptReports,
		"ordering_key=kept-reports": want.Version2.KeptReports,
	} {
		var found []job.ID
		for j, err := range c.Jobs.List(t.Context(), client.ListOptions{Filter: client.Filter{Query: query}, Linearizable: true}) {
			check(t, err)
			found = append(found, j.ID)
		}
		slices.Sort(found)
		if !slices.Equal(found, wantIDs) {
			t.Errorf("the search %s found the jobs %v, want %v", query, found, wantIDs)
		}
	}
}

func createOrderedJobs(t *testing.T, c *client.Client) (ids []job.ID) {
	for _, jobType := range []string{"await-signal", "quick", "quick"} {
		ids = append(ids, submit(t, c, api.Submission{Type: jobType, OrderingKey: "account-7"}))
	}
	waitForSuspension(t, c, ids[0])
	return ids
}

func checkOrderedJobs(t *testing.T, c *client.Client, frozen []job.ID) {
	added := submit(t, c, api.Submission{Type: "quick", OrderingKey: "account-7"})
	ids := append(slices.Clip(frozen), added)
	for i, id := range ids[1:] {
		if j := wantBlocked(t, c, id); j.JobAhead != ids[i] {
			t.Errorf("job %d is behind job %d, want %d", id, j.JobAhead, ids[i])
		}
	}

	_, err := c.Jobs.Signal(t.Context(), ids[0], "go", nil)
	check(t, err)
	var finished []*job.Job
	for _, id := range ids {
		finished = append(finished, wantResult(t, c, id, "new"))
	}
	wantStartOrder(t, finished...)
}

func createLockHolder(t *testing.T, c *client.Client) (holder, rival job.ID) {
	holder = submit(t, c, api.Submission{Type: "hold-lock", Concurrency: ledgerLock})
	waitForSuspension(t, c, holder)
	return holder, submit(t, c, api.Submission{Type: "quick", Concurrency: ledgerLock})
}

// putInvoiceType defines a type whose ordering key is prefix, followed by the job's payload.
func putInvoiceType(t *testing.T, c *client.Client, prefix string) {
	defaults := map[string]string{"ordering_key_from": fmt.Sprintf("%q + string(payload)", prefix)}
	_, err := c.Types.PutBody(t.Context(), "invoice", map[string]any{"defaults": defaults}, client.Precondition{})
	check(t, err)
}

// createOrderedTemplates creates a schedule and a batch callback that get their ordering keys from their type.
func createOrderedTemplates(t *testing.T, c *client.Client) (batch job.ID) {
	putInvoiceType(t, c, "invoice:")
	_, err := c.Schedules.PutBody(t.Context(), "invoices", map[string]any{
		"expressions": "0 4 * * *",
		"overlap":     "allow",
		"template":    map[string]any{"type": "invoice", "payload": "schedule"},
	}, client.Precondition{})
	check(t, err)

	created, err := c.Batches.Create(t.Context(), api.BatchDefinition{
		Open:      true,
		Jobs:      []api.Submission{{Type: "quick"}},
		OnSuccess: &api.ScheduleTemplate{Type: "invoice", Payload: "callback"},
	}, client.Attempt{})
	check(t, err)
	wantResult(t, c, created.JobIDs[0], "old")
	return created.ID
}

func checkOrderedTemplates(t *testing.T, c *client.Client, batch job.ID) {
	wantKey := func(id job.ID, key string) {
		t.Helper()
		if j := wantResult(t, c, id, "new"); j.OrderingKey != key {
			t.Errorf("job %d has the ordering key %q, want %q", id, j.OrderingKey, key)
		}
	}
	runSchedule := func() job.ID {
		started, err := c.Schedules.Run(t.Context(), "invoices", "test")
		check(t, err)
		return started.Job.ID
	}

	wantKey(submit(t, c, api.Submission{Type: "invoice", Payload: "direct"}), "invoice:direct")
	wantKey(runSchedule(), "invoice:schedule")

	_, err := c.Batches.Close(t.Context(), batch)
	check(t, err)
	var callback job.ID
	waitFor(t, "the batch's callback", func() bool {
		b, err := c.Batches.Get(t.Context(), batch)
		check(t, err)
		callback = b.Callbacks.Success
		return callback != 0
	})
	wantKey(callback, "invoice:callback")

	// The template stores the computed key, which must not override the type's next expression.
	putInvoiceType(t, c, "changed:")
	wantKey(runSchedule(), "changed:schedule")
}

func createEditedJob(t *testing.T, c *client.Client) job.ID {
	id := submit(t, c, api.Submission{Type: "show-payload", Queue: pausedQueue, Payload: "misspelled"})
	_, err := c.Jobs.Patch(t.Context(), id, api.JobPatch{Payload: "corrected"})
	check(t, err)
	return id
}

const triggeredWorkflow = `
workflow: ship
retention: 36500d
input: {order: {type: integer}}
triggers:
  - {event: {type: order.paid}, input: {order: "${{ event.data }}"}}
steps:
  - {set: "${{ input.order }}"}
`

func createInvalidEventRun(t *testing.T, c *client.Client) job.ID {
	putWorkflow(t, c, "ship", triggeredWorkflow)
	_, err := c.Events.Emit(t.Context(), api.EventRequest{Type: "order.paid", Data: "not a number"})
	check(t, err)
	return waitForRun(t, c, "ship", job.RunFailed).ID
}

func checkTrigger(t *testing.T, c *client.Client, invalidEventRun job.ID) {
	run, err := c.Runs.Get(t.Context(), invalidEventRun)
	check(t, err)
	var event struct{ Type, Data string }
	if err := json.Unmarshal(run.Event, &event); err != nil || event.Type != "order.paid" || event.Data != "not a number" {
		t.Errorf("run %d has the event %s, want the invalid order.paid", run.ID, run.Event)
	}

	_, err = c.Events.Emit(t.Context(), api.EventRequest{Type: "order.paid", Data: 7})
	check(t, err)
	waitForRun(t, c, "ship", job.RunCompleted)
}

const outerWorkflow = `
workflow: outer
steps:
  - {id: nested, workflow: inner}
output: "${{ steps.nested.output }}"
`

const innerWorkflow = `
workflow: inner
steps:
  - {id: pause, wait: {signal: go}}
  - {id: last, job: show-tenant}
output: "${{ steps.last.output }}"
`

// createNestedRun creates a job whose result is the tenant that a job of the nested run inherits from it.
func createNestedRun(t *testing.T, c *client.Client) (owner, nested job.ID) {
	putWorkflow(t, c, "inner", innerWorkflow)
	putWorkflow(t, c, "outer", outerWorkflow)
	owner = submit(t, c, api.Submission{Type: "own-run", Metadata: map[string]string{"tenant": "acme"}})
	waitForSuspension(t, c, owner)

	outer := waitForRun(t, c, "outer", job.RunRunning).ID
	waitFor(t, "the nested run to reach its wait", func() bool {
		run, err := c.Runs.Get(t.Context(), outer)
		check(t, err)
		if len(run.Steps) == 0 || run.Steps[0].Run == 0 {
			return false
		}
		nested = run.Steps[0].Run
		run, err = c.Runs.Get(t.Context(), nested)
		check(t, err)
		return len(run.Waiting) > 0
	})
	return owner, nested
}

// createFailedChild returns the failed child of a completed job.
func createFailedChild(t *testing.T, c *client.Client) (id job.ID) {
	parent := submit(t, c, api.Submission{Type: "ignore-failure"})
	wantResult(t, c, parent, "old")
	for child, err := range c.Jobs.Children(t.Context(), parent, "child") {
		check(t, err)
		id = child.ID
	}
	return id
}

func submit(t *testing.T, c *client.Client, submission api.Submission) job.ID {
	t.Helper()
	submitted, err := c.Submit(t.Context(), submission)
	check(t, err)
	return submitted.ID
}

func putWorkflow(t *testing.T, c *client.Client, name, source string) {
	t.Helper()
	_, err := c.Workflows.Put(t.Context(), name, []byte(source), client.Precondition{})
	check(t, err)
}

func waitForSuspension(t *testing.T, c *client.Client, id job.ID) {
	t.Helper()
	waitFor(t, fmt.Sprintf("job %d to be suspended", id), func() bool {
		j, err := c.Jobs.Get(t.Context(), id)
		check(t, err)
		return j.IsSuspended()
	})
}

// waitForRun returns a run of the workflow, once one has the given state.
func waitForRun(t *testing.T, c *client.Client, workflow string, state job.RunState) (found *api.Run) {
	t.Helper()
	waitFor(t, fmt.Sprintf("a %s run of %s", state, workflow), func() bool {
		for run, err := range c.Runs.List(t.Context(), client.RunListOptions{Workflow: workflow, States: []job.RunState{state}}) {
			check(t, err)
			found = run
		}
		return found != nil
	})
	return found
}

// wantResult waits for a job, which must complete with the given string as its result.
func wantResult(t *testing.T, c *client.Client, id job.ID, result string) *job.Job {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	j, err := c.Wait(ctx, id)
	if err != nil {
		t.Fatalf("wait for job %d: %v", id, err)
	}
	if j.State != job.Completed || string(j.Result) != strconv.Quote(result) {
		t.Errorf("job %d (%s) is %s with the result %s and the error %+v, want %q", id, j.Type, j.State, j.Result, j.Error, result)
	}
	return j
}

// wantBlocked checks that a job does not start within a second of virtual time.
func wantBlocked(t *testing.T, c *client.Client, id job.ID) *job.Job {
	t.Helper()
	time.Sleep(time.Second)
	j, err := c.Jobs.Get(t.Context(), id)
	check(t, err)
	if j.Fence != 0 || j.State.Terminal() {
		t.Errorf("job %d is %s, want it to wait for its first attempt", id, j.State)
	}
	return j
}

// wantStartOrder checks the order of the jobs' last attempts. Unlike timestamps, fencing tokens have no ties.
func wantStartOrder(t *testing.T, jobs ...*job.Job) {
	t.Helper()
	for i, j := range jobs[1:] {
		if ahead := jobs[i]; j.Fence < ahead.Fence {
			t.Errorf("job %d started before the last attempt of job %d", j.ID, ahead.ID)
		}
	}
}
