package compat

import (
	"context"
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// version3Work identifies the work that uses what cluster version 3 stores. Released fixtures contain
// the names and values in the files version3_*_test.go, so changing one fails their checks.
type version3Work struct {
	Sagas   sagaWork   `json:"sagas"`
	Output  outputWork `json:"output"`
	Options optionWork `json:"options"`
	// SuspendedPayer waits for the signal "go". PendingPayer has received it, and is in heldQueue. Each has
	// used up a rate limit of its own.
	SuspendedPayer job.ID `json:"suspended_payer"`
	PendingPayer   job.ID `json:"pending_payer"`
}

const (
	// heldQueue is like pausedQueue, which checkVersion2Work resumes.
	heldQueue        = "held"
	version3WorkerID = "version3-worker"
)

// version3AgentConfig gives the old build too few GPUs for the jobs that must stay pending.
func version3AgentConfig(build string) agent.Config {
	gpus := agent.Resource{Name: "gpu", Units: 4}
	if build == "old" {
		gpus.Units = 1
	}
	return agent.Config{
		ID:        version3WorkerID,
		Queues:    []string{"default", heldQueue},
		Resources: []agent.Resource{gpus, {Name: "license", Units: 1}},
	}
}

func version3Handlers(build string, undone *undoLog) func(*agent.Agent) {
	return func(a *agent.Agent) {
		handleSagas(a, build, undone)
		handleOutput(a, build)
		handleDeclaredTasks(a, build)
		agent.Handle(a, "plain", func(context.Context, *agent.Job[any]) (string, error) { return build, nil })
		agent.Handle(a, "pay-once", func(ctx context.Context, _ *agent.Job[any]) (string, error) {
			_, err := agent.WaitFor(ctx, "wait", "go")
			return build, err
		})
	}
}

// createVersion3Work creates the work that checkVersion3Work finishes.
func createVersion3Work(t *testing.T, c *client.Client, url, tokenPath string) *version3Work {
	cfg := version3AgentConfig("old")
	cfg.Addrs = []string{url}
	cfg.TokenFile = tokenPath
	defer startAgent(t, cfg, version3Handlers("old", new(undoLog)))()

	work := &version3Work{
		SuspendedPayer: submit(t, c, api.Submission{Type: "pay-once", Rate: onceADay("suspended")}),
		PendingPayer:   submit(t, c, api.Submission{Type: "pay-once", Rate: onceADay("pending"), Queue: heldQueue}),
	}
	waitForSuspension(t, c, work.SuspendedPayer)
	waitForSuspension(t, c, work.PendingPayer)
	check(t, c.Queues.Pause(t.Context(), heldQueue, "holds unfinished work"))
	signalGo(t, c, work.PendingPayer)

	work.Sagas = createSagas(t, c)
	work.Output = createOutput(t, c)
	work.Options = createOptionWork(t, c)
	return work
}

// checkVersion3Work finishes the work of createVersion3Work.
func checkVersion3Work(t *testing.T, cluster *simtest.Cluster, work *version3Work) {
	c, undone := cluster.Client(), new(undoLog)
	checkStoredOptions(t, c, work.Options) // a worker would store them again

	cluster.StartAgent(version3AgentConfig("new"), version3Handlers("new", undone))
	checkOutput(t, c, work.Output)
	checkSagas(t, c, work.Sagas, undone)

	useUpRate(t, c, "suspended")
	useUpRate(t, c, "pending")
	signalGo(t, c, work.SuspendedPayer)
	wantResult(t, c, work.SuspendedPayer, "new")

	checkKeysAreKept(t, c, work.Sagas)
	check(t, c.Queues.Resume(t.Context(), heldQueue))
	checkKeysAreReleased(t, c, work.Sagas, undone)
	wantResult(t, c, work.PendingPayer, "new")
	checkOptionWork(t, c, work.Options)
}

func onceADay(key string) []job.Rate { return []job.Rate{{Key: key, N: 1, Per: job.Day}} }

// useUpRate leaves a rate limit without capacity, even if it has recovered as the fixtures have aged.
func useUpRate(t *testing.T, c *client.Client, key string) {
	limited := api.Submission{Type: "plain", Rate: onceADay(key)}
	submit(t, c, limited)
	wantBlocked(t, c, submit(t, c, limited))
}

func signalGo(t *testing.T, c *client.Client, id job.ID) {
	t.Helper()
	_, err := c.Jobs.Signal(t.Context(), id, "go", nil)
	check(t, err)
}

func getJob(t *testing.T, c *client.Client, id job.ID) *job.Job {
	t.Helper()
	j, err := c.Jobs.Get(t.Context(), id)
	check(t, err)
	return j
}

// wantEnding waits for a job, which must end in the given state. Unless errorKind is empty, its error must have that kind.
func wantEnding(t *testing.T, c *client.Client, id job.ID, state job.State, errorKind string) {
	t.Helper()
	var j *job.Job
	waitFor(t, fmt.Sprintf("job %d to finish", id), func() bool {
		j = getJob(t, c, id)
		return j.State.Terminal()
	})
	if j.State != state || errorKind != "" && (j.Error == nil || j.Error.Kind != errorKind) {
		t.Errorf("job %d (%s) is %s with the error %+v, want %s with the kind %q", id, j.Type, j.State, j.Error, state, errorKind)
	}
}
