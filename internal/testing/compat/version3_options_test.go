package compat

import (
	"context"
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// optionWork identifies work that has named resources, or options from the declaration of its task.
// The schedules "transfers" and "unordered-transfers" and the job type "train" belong to it too.
type optionWork struct {
	// Transfer and Digest were submitted by name, and wait in the queue of their tasks.
	Transfer job.ID `json:"transfer"`
	Digest   job.ID `json:"digest"`
	// EarlyJob precedes the first worker of its task, which has an ordering key.
	EarlyJob job.ID `json:"early_job"`
	// WideJob needs more GPUs than the old worker has. It takes a license from its type.
	WideJob job.ID `json:"wide_job"`
	// OpenBatch has a callback of transferTask.
	OpenBatch job.ID `json:"open_batch"`
	// Run is a run of optionsWorkflow that waits for the signal "go".
	Run job.ID `json:"run"`
}

var (
	transferTask = task.Definition[string, string]{
		Type:            "transfer",
		Queue:           heldQueue,
		Priority:        new(9),
		OrderingKeyFrom: "payload",
		Resources:       map[string]int{"gpu": 1},
	}
	digestTask = task.Definition[any, string]{Type: "digest", Queue: heldQueue, Unique: new(api.UniquePolicy)}
	// newTask exists only in the new build.
	newTask = task.Definition[any, string]{Type: "new-task", OrderingKey: "new-tasks"}
)

const optionsWorkflow = `
workflow: options
steps:
  - {id: pause, wait: {signal: go}}
  - {id: wide, job: train, resources: {gpu: 2, license: 0}}
  - {id: unordered, job: transfer, with: step, without: [ordering_key]}
output: "${{ steps.wide.output + ', ' + steps.unordered.output }}"
`

// handleDeclaredTasks registers handlers that return the numbers of their units.
func handleDeclaredTasks(a *agent.Agent, build string) {
	describe := func(units map[string][]string) string {
		return fmt.Sprintf("gpu=%d license=%d", len(units["gpu"]), len(units["license"]))
	}
	countUnits := func(_ context.Context, j *agent.Job[any]) (string, error) { return describe(j.Resources), nil }

	agent.Handle(a, transferTask, func(_ context.Context, j *agent.Job[string]) (string, error) { return describe(j.Resources), nil })
	agent.Handle(a, digestTask, countUnits)
	agent.Handle(a, "train", countUnits)
	if build != "old" {
		agent.Handle(a, newTask, countUnits)
	}
}

func createOptionWork(t *testing.T, c *client.Client) optionWork {
	ctx := t.Context()
	_, err := c.Agents.Label(ctx, version3WorkerID, map[string]*string{"kept": new("true")}) // exempts it from retention
	check(t, err)
	defaults := &api.TypeDefaults{Resources: map[string]int{"gpu": 3, "license": 1}}
	_, err = c.Types.Put(ctx, "train", api.JobTypeDefinition{Defaults: defaults}, client.Precondition{})
	check(t, err)

	for name, without := range map[string][]string{"transfers": nil, "unordered-transfers": {"ordering_key"}} {
		_, err := c.Schedules.Put(ctx, name, api.ScheduleDefinition{
			Expressions: api.Expressions{"@yearly"},
			Template:    api.ScheduleTemplate{Type: transferTask.Type, Payload: "schedule", Without: without},
		}, client.Precondition{})
		check(t, err)
	}
	batch, err := c.Batches.Create(ctx, api.BatchDefinition{
		Open:       true,
		OnComplete: &api.ScheduleTemplate{Type: transferTask.Type, Payload: "callback"},
	}, client.Attempt{})
	check(t, err)

	putWorkflow(t, c, "options", optionsWorkflow)
	run, err := c.Runs.Start(ctx, "options", nil, client.RunOptions{})
	check(t, err)
	waitFor(t, "the run to reach its wait", func() bool {
		r, err := c.Runs.Get(ctx, run.ID)
		check(t, err)
		return len(r.Waiting) > 0
	})

	return optionWork{
		Transfer:  submit(t, c, api.Submission{Type: transferTask.Type, Payload: "account-3"}),
		Digest:    submit(t, c, api.Submission{Type: digestTask.Type}),
		EarlyJob:  submit(t, c, api.Submission{Type: newTask.Type}),
		WideJob:   submit(t, c, api.Submission{Type: "train", Resources: map[string]int{"gpu": 4}}),
		OpenBatch: batch.ID,
		Run:       run.ID,
	}
}

// checkStoredOptions checks the stored agent and declarations, so it must run before the worker connects.
// A declaration that has options never expires.
func checkStoredOptions(t *testing.T, c *client.Client, work optionWork) {
	ctx := t.Context()
	worker, err := c.Agents.Get(ctx, version3WorkerID)
	check(t, err)
	if got := fmt.Sprint(worker.Resources.Map()); got != "map[gpu:1 license:1]" {
		t.Errorf("the old worker has the resources %s", got)
	}

	added := wantTransfer(t, c, submit(t, c, api.Submission{Type: transferTask.Type, Payload: "account-3"}), "account-3")
	if added.JobAhead != work.Transfer {
		t.Errorf("job %d is behind job %d, want %d", added.ID, added.JobAhead, work.Transfer)
	}
	if id := submit(t, c, api.Submission{Type: digestTask.Type}); id != work.Digest {
		t.Errorf("a duplicate of job %d created job %d", work.Digest, id)
	}

	for schedule, key := range map[string]string{"transfers": "schedule", "unordered-transfers": ""} {
		started, err := c.Schedules.Run(ctx, schedule, "test")
		check(t, err)
		wantTransfer(t, c, started.Job.ID, key)
	}

	_, err = c.Batches.Close(ctx, work.OpenBatch)
	check(t, err)
	var callback job.ID
	waitFor(t, "the batch's callback", func() bool {
		b, err := c.Batches.Get(ctx, work.OpenBatch)
		check(t, err)
		callback = b.Callbacks.Complete
		return callback != 0
	})
	wantTransfer(t, c, callback, "callback")
}

// wantTransfer checks that a job has the options of transferTask, and the given ordering key.
func wantTransfer(t *testing.T, c *client.Client, id job.ID, orderingKey string) *job.Job {
	t.Helper()
	j := getJob(t, c, id)
	if j.Queue != heldQueue || j.Priority != *transferTask.Priority || j.Resources.Units("gpu") != 1 || j.OrderingKey != orderingKey {
		t.Errorf("job %d has the queue %s, the priority %d, the resources %v and the ordering key %q, want its task's options and the key %q",
			id, j.Queue, j.Priority, j.Resources, j.OrderingKey, orderingKey)
	}
	return j
}

// checkOptionWork must run after heldQueue has been resumed.
func checkOptionWork(t *testing.T, c *client.Client, work optionWork) {
	ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
	defer cancel()
	wantResult(t, c, work.Transfer, "gpu=1 license=0")
	wantResult(t, c, work.Digest, "gpu=0 license=0")
	wantResult(t, c, work.WideJob, "gpu=4 license=1")
	wantResult(t, c, submit(t, c, api.Submission{Type: "train"}), "gpu=3 license=1")

	wantEnding(t, c, work.EarlyJob, job.Failed, "invalid_option")
	_, err := c.Jobs.Retry(ctx, work.EarlyJob)
	check(t, err)
	if j := wantResult(t, c, work.EarlyJob, "gpu=0 license=0"); j.OrderingKey != newTask.OrderingKey {
		t.Errorf("job %d has the ordering key %q, want %q", j.ID, j.OrderingKey, newTask.OrderingKey)
	}

	_, err = c.Runs.Signal(ctx, work.Run, "go", nil)
	check(t, err)
	run, err := c.Runs.Wait(ctx, work.Run)
	check(t, err)
	if want := `"gpu=2 license=0, gpu=1 license=0"`; string(run.Output) != want {
		t.Fatalf("the run is %s with the output %s and the error %+v, want %s", run.State, run.Output, run.Error, want)
	}
	wantTransfer(t, c, run.Steps[len(run.Steps)-1].Job, "")
}
