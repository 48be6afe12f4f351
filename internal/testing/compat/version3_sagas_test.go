package compat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// sagaWork identifies jobs that run runOrder. Each has stored the compensations of a function and of a child.
type sagaWork struct {
	// Failing and Succeeding wait for the signal "go" inside their blocks.
	Failing    job.ID `json:"failing"`
	Succeeding job.ID `json:"succeeding"`
	// Undecided holds two dead letters whose last step has timed out. They have the default retention.
	Undecided []job.ID `json:"undecided"`
	// Stopped is a dead letter that has undone its child, and whose other compensation has failed.
	Stopped job.ID `json:"stopped"`
	// Caught has been rolled back, and waits for the signal "go" after its block.
	Caught job.ID `json:"caught"`
	// RolledBack has failed after its rollback, and Forced was cancelled without one. Both have longRetention.
	RolledBack job.ID `json:"rolled_back"`
	Forced     job.ID `json:"forced"`
	// KeyKeeper was cancelled, and keeps a lock and an ordering key for its child RollingBack, whose
	// compensation is in heldQueue. Each of KeyRivals needs one of those keys.
	KeyKeeper   job.ID   `json:"key_keeper"`
	RollingBack job.ID   `json:"rolling_back"`
	KeyRivals   []job.ID `json:"key_rivals"`
}

// orderPlan is the payload of runOrder.
type orderPlan struct {
	// Waits makes the block wait for the signal "go" before its last step.
	Waits bool `json:"waits,omitempty"`
	// Ship is "fail", "fail-if-old" or "hang-if-old". With any other value, the last step succeeds.
	Ship string `json:"ship,omitempty"`
	// Catches makes the handler catch the block's error, and wait for the signal "go".
	Catches bool `json:"catches,omitempty"`
	// RefundType replaces the job type of the first step's compensation.
	RefundType string `json:"refund_type,omitempty"`
	UndoQueue  string `json:"undo_queue,omitempty"`
}

// undoLog records the payloads of the compensations that have run.
type undoLog struct {
	mu       sync.Mutex
	payloads []string
}

func (l *undoLog) add(payload string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.payloads = append(l.payloads, payload)
}

// want checks the compensations since the last check.
func (l *undoLog) want(t *testing.T, want string) {
	t.Helper()
	l.mu.Lock()
	defer l.mu.Unlock()
	if got := strings.Join(l.payloads, ", "); got != want {
		t.Errorf("the compensations %q ran, want %q", got, want)
	}
	l.payloads = nil
}

func handleSagas(a *agent.Agent, build string, undone *undoLog) {
	undo := func(_ context.Context, j *agent.Job[string]) (string, error) {
		if j.Type == "undo-unless-old" && build == "old" {
			return "", agent.Permanent(errors.New("the old build cannot run this compensation"))
		}
		undone.add(j.Args)
		return build, nil
	}
	agent.Handle(a, "undo", undo)
	agent.Handle(a, "undo-unless-old", undo)
	agent.Handle(a, "order", func(ctx context.Context, j *agent.Job[orderPlan]) (string, error) {
		return runOrder(ctx, j.Args, build)
	})
	agent.Handle(a, "delegate-order", func(ctx context.Context, j *agent.Job[orderPlan]) (string, error) {
		return agent.Invoke(ctx, "order", task.Definition[orderPlan, string]{Type: "order"}.With(j.Args))
	})
}

// runOrder returns the builds that have run its first step and its end.
func runOrder(ctx context.Context, plan orderPlan, build string) (string, error) {
	undo := func(verb, jobType string) agent.RetryOption {
		compensation := task.Definition[string, string]{Type: cmp.Or(jobType, "undo"), Queue: plan.UndoQueue}
		return agent.Compensate(func(result string) task.Child[string] { return compensation.With(verb + " " + result) })
	}
	ship := func(ctx context.Context) (string, error) {
		switch {
		case plan.Ship == "fail", plan.Ship == "fail-if-old" && build == "old":
			return "", agent.Permanent(errors.New("out of stock"))
		case plan.Ship == "hang-if-old" && build == "old":
			<-ctx.Done()
			return "", context.Cause(ctx)
		}
		return build, nil
	}
	shipOptions := []agent.RetryOption{agent.MaxAttempts(1)}
	if plan.Ship == "hang-if-old" {
		shipOptions = append(shipOptions, agent.Timeout(100*time.Millisecond))
	}

	var charged string
	err := agent.Saga(ctx, "order", func(ctx context.Context) (err error) {
		charged, err = agent.Step(ctx, "charge", func(context.Context) (string, error) { return build, nil }, undo("refund", plan.RefundType))
		if err != nil {
			return err
		}
		reserve := task.Definition[any, string]{Type: "plain"}.With(nil)
		if _, err := agent.Invoke(ctx, "reserve", reserve, agent.ForChildren(undo("release", ""))); err != nil {
			return err
		}
		if plan.Waits {
			if _, err := agent.WaitFor(ctx, "wait", "go"); err != nil {
				return err
			}
		}
		_, err = agent.Step(ctx, "ship", ship, shipOptions...)
		return err
	})

	if _, isStepError := errors.AsType[*agent.StepError](err); isStepError && plan.Catches {
		_, err = agent.WaitFor(ctx, "wait", "go")
	}
	return charged + " " + build, err
}

func createSagas(t *testing.T, c *client.Client) (work sagaWork) {
	waiting := func(plan orderPlan, retention time.Duration) job.ID {
		id := submit(t, c, api.Submission{Type: "order", Payload: plan, Retention: retention})
		waitForSignalWait(t, c, id)
		return id
	}
	failed := func(plan orderPlan, retention time.Duration, errorKind string) job.ID {
		id := submit(t, c, api.Submission{Type: "order", Payload: plan, Retention: retention})
		wantEnding(t, c, id, job.Failed, errorKind)
		return id
	}

	work.Failing = waiting(orderPlan{Waits: true, Ship: "fail"}, 0)
	work.Succeeding = waiting(orderPlan{Waits: true}, 0)
	for range 2 {
		work.Undecided = append(work.Undecided, failed(orderPlan{Ship: "hang-if-old"}, 0, job.SagaUndecidedKind))
	}
	work.Stopped = failed(orderPlan{Ship: "fail", RefundType: "undo-unless-old"}, 0, job.CompensationFailedKind)
	work.Caught = waiting(orderPlan{Ship: "fail-if-old", Catches: true}, 0)
	work.RolledBack = failed(orderPlan{Ship: "fail-if-old"}, longRetention, "")

	work.Forced = waiting(orderPlan{Waits: true}, longRetention)
	_, err := c.Jobs.ForceCancel(t.Context(), work.Forced, "skips the rollback")
	check(t, err)

	work.KeyKeeper, work.RollingBack, work.KeyRivals = createKeyKeeper(t, c)
	return work
}

func checkSagas(t *testing.T, c *client.Client, work sagaWork, undone *undoLog) {
	const bothSteps = "release old, refund old"
	ctx := t.Context()

	signalGo(t, c, work.Failing)
	wantEnding(t, c, work.Failing, job.Failed, "")
	undone.want(t, bothSteps)

	wantEnding(t, c, work.Undecided[0], job.Failed, job.SagaUndecidedKind)
	_, err := c.Jobs.RollBack(ctx, work.Undecided[0])
	check(t, err)
	wantEnding(t, c, work.Undecided[0], job.Failed, "")
	undone.want(t, bothSteps)

	_, err = c.Jobs.RollBack(ctx, work.Forced)
	check(t, err)
	wantEnding(t, c, work.Forced, job.Cancelled, "")
	undone.want(t, bothSteps)

	_, err = c.Jobs.Retry(ctx, work.Stopped)
	check(t, err)
	wantEnding(t, c, work.Stopped, job.Failed, "")
	undone.want(t, "refund old")

	// The remaining jobs complete without a further rollback.
	signalGo(t, c, work.Succeeding)
	wantResult(t, c, work.Succeeding, "old new")
	signalGo(t, c, work.Caught)
	wantResult(t, c, work.Caught, "old new")
	_, err = c.Jobs.Retry(ctx, work.Undecided[1])
	check(t, err)
	wantResult(t, c, work.Undecided[1], "old new")

	// A block that has been undone starts again as a whole.
	_, err = c.Jobs.RetryWith(ctx, work.RolledBack, api.JobRetryRequest{From: "ship"})
	check(t, err)
	wantResult(t, c, work.RolledBack, "new new")
	undone.want(t, "")
}

func createKeyKeeper(t *testing.T, c *client.Client) (keeper, child job.ID, rivals []job.ID) {
	lock := []job.Concurrency{{Key: "warehouse", Limit: 1}}
	keeper = submit(t, c, api.Submission{
		Type:        "delegate-order",
		Payload:     orderPlan{Waits: true, UndoQueue: heldQueue},
		OrderingKey: "customer-3",
		Concurrency: lock,
	})
	waitForSuspension(t, c, keeper)
	for record, err := range c.Jobs.Children(t.Context(), keeper, "order") {
		check(t, err)
		child = record.ID
	}
	waitForSignalWait(t, c, child)

	rivals = []job.ID{
		submit(t, c, api.Submission{Type: "plain", OrderingKey: "customer-3"}),
		submit(t, c, api.Submission{Type: "plain", Concurrency: lock}),
	}
	_, err := c.Jobs.Cancel(t.Context(), keeper, "keeps its keys")
	check(t, err)
	wantEnding(t, c, keeper, job.Cancelled, "")
	waitFor(t, "the child to roll back", func() bool { return getJob(t, c, child).IsRollingBack() })
	return keeper, child, rivals
}

func checkKeysAreKept(t *testing.T, c *client.Client, work sagaWork) {
	if j := getJob(t, c, work.KeyKeeper); j.KeepsKeysFor != work.RollingBack {
		t.Errorf("job %d keeps its keys for job %d, want %d", j.ID, j.KeepsKeysFor, work.RollingBack)
	}
	for _, id := range work.KeyRivals {
		wantBlocked(t, c, id)
	}
}

// checkKeysAreReleased must run after heldQueue has been resumed.
func checkKeysAreReleased(t *testing.T, c *client.Client, work sagaWork, undone *undoLog) {
	for _, id := range work.KeyRivals {
		wantResult(t, c, id, "new")
	}
	undone.want(t, "release old, refund old")
}

// waitForSignalWait is like waitForSuspension, for a job that also suspends for its children.
func waitForSignalWait(t *testing.T, c *client.Client, id job.ID) {
	t.Helper()
	waitFor(t, fmt.Sprintf("job %d to wait for a signal", id), func() bool {
		j := getJob(t, c, id)
		return j.IsSuspended() && len(j.Steps.Waits) > 0
	})
}
