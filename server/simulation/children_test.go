package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/treetest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// childChecker checks these rules after every log entry:
//
//   - A child that has completed never runs again, and is never replaced.
//   - Any other child is rerun or replaced only after it has finished, and its parent has been retried.
//
// A client may retry a child directly. A parent that continues as new, or is retried from a step, starts over.
type childChecker struct {
	positions map[job.Parent]trackedChild
	retries   map[job.ID]int
	epochs    map[job.ID]int
}

type trackedChild struct {
	id            job.ID
	state         job.State
	parentRetries int // when the child last started
}

func newChildChecker() *childChecker {
	return &childChecker{positions: map[job.Parent]trackedChild{}, retries: map[job.ID]int{}, epochs: map[job.ID]int{}}
}

func (c *childChecker) checkEntry(m *fsm.Machine, r *logRecord, events []model.Event) (err error) {
	for _, e := range events {
		if e.Row != nil {
			err = errors.Join(err, c.checkJobEvent(r, &e))
		} else if e.Subject.Kind == job.KindRun {
			err = errors.Join(err, c.checkRunEvent(m, &e))
		}
	}
	return err
}

func (c *childChecker) checkJobEvent(r *logRecord, e *model.Event) error {
	if e.Type == job.JobRetried {
		c.retries[e.Job]++
	}
	if l := e.Row.Ledger; l != nil && l.Epoch != c.epochs[e.Job] {
		c.epochs[e.Job] = l.Epoch
		maps.DeleteFunc(c.positions, func(at job.Parent, _ trackedChild) bool { return at.Job == e.Job })
	}
	switch at := e.Row.Parent; {
	case at == nil:
	case e.Row.RetriedAlone: // the parent keeps the earlier outcome
	case e.EndsJob(), e.Type == job.JobRetried && requestsRetry(r, e.Job):
		c.noteState(at, e.Job, e.State)
	case e.Type == job.JobSubmitted, e.Type == job.JobRetried && c.hasEnded(at):
		return c.checkStart(at, e.Job)
	}
	return nil
}

// requestsRetry reports whether an entry holds a client's request that could retry the job.
func requestsRetry(r *logRecord, id job.ID) bool {
	entry, err := command.Decode(r.Data)
	return err == nil && slices.ContainsFunc(entry.Items, func(item command.Item) bool {
		switch c := item.Command.(type) {
		case *command.Retry:
			return c.Job == id
		case *command.RetryDeadLetters:
			return slices.Contains(c.Jobs, id)
		case *command.AdvanceOperation:
			return slices.Contains(c.Jobs, id)
		}
		return false
	})
}

func (c *childChecker) checkRunEvent(m *fsm.Machine, e *model.Event) error {
	switch r, _ := m.WorkflowRun(context.Background(), e.Subject.ID); {
	case r == nil || r.ParentJob == nil:
	case e.Type == job.RunSubmitted:
		return c.checkStart(r.ParentJob, r.ID)
	case !r.State.Ended() || c.hasEnded(r.ParentJob): // the parent gets only the first outcome
	case r.State == job.RunCompleted:
		c.noteState(r.ParentJob, r.ID, job.Completed)
	default:
		c.noteState(r.ParentJob, r.ID, job.Failed)
	}
	return nil
}

func (c *childChecker) hasEnded(at *job.Parent) bool { return c.positions[*at].state.Terminal() }

func (c *childChecker) noteState(at *job.Parent, id job.ID, state job.State) {
	if child := c.positions[*at]; child.id == id {
		child.state = state
		c.positions[*at] = child
	}
}

func (c *childChecker) checkStart(at *job.Parent, id job.ID) error {
	old, exists := c.positions[*at]
	c.positions[*at] = trackedChild{id, job.Pending, c.retries[at.Job]}
	switch {
	case !exists:
	case old.state == job.Completed || !old.state.Terminal():
		return fmt.Errorf("%d starts as the child %+v, although %d is %s", id, *at, old.id, old.state)
	case old.parentRetries == c.retries[at.Job]:
		return fmt.Errorf("%d starts as the child %+v after %d, although the parent was not retried", id, *at, old.id)
	}
	return nil
}

// childWaitCauses returns the steps in which j waits for an unfinished child.
func (v *unfinishedWorkView) childWaitCauses(j *model.Job) (causes []string) {
	add := func(at *job.Parent) {
		if at == nil || at.Job != j.ID {
			return
		}
		if s := j.Steps.ChildStep(at.Step); s != nil && (s.Until == 0 || s.Until > v.now) {
			causes = append(causes, at.Step)
		}
	}
	for _, child := range v.unfinishedJobs {
		add(child.Parent)
	}
	for _, child := range v.unfinishedRuns {
		add(child.ParentJob)
	}
	return causes
}

// isOrphan reports whether j is a child for which no job waits, although it was not retried on its own.
func (v *unfinishedWorkView) isOrphan(j *model.Job) bool {
	if j.Parent == nil {
		return false
	}
	if row, err := v.leader().machine.Job(v.t.Context(), j.ID); err == nil && row.RetriedAlone { // the API omits the field
		return false
	}
	return !slices.ContainsFunc(v.unfinishedJobs, func(p *model.Job) bool {
		return p.ID == j.Parent.Job && p.AwaitingStep(j.Parent) != nil
	})
}

// randomChildStep returns a step message for rawAgent. Unlike those of a tree, its children have random options.
func (b *opBuilder) randomChildStep() jsonObject {
	children := b.randomList(3, func() jsonObject {
		if b.chance(25) {
			return jsonObject{"workflow": b.randomWorkflowName(), "input": b.randomRunInput()}
		}
		return b.randomSubmission()
	})
	page := jsonObject{"kind": pick(b, "invoke", "map", "race", "detach"), "count": len(children), "jobs": children, "timeout_ms": pick(b, 0, 0, 1, 2000)}
	page["waits"] = b.randomList(2, func() jsonObject { return pick(b, jsonObject{"signal": "go"}, jsonObject{"timeout_ms": 500}) })
	return jsonObject{"step": jsonObject{"name": pick(b, "w", "w", "a"), "children": page, "after": pick(b, 0, 2), "digest": pick(b, "x", "x", "y")}}
}

func (b *opBuilder) randomRetryBody() jsonObject {
	return pick(b, jsonObject{}, jsonObject{"from": pick(b, "w", "a")}, jsonObject{"only": "w"}, jsonObject{"use_recorded": true})
}

// runSaga retries a step, runs a race, continues as new once, and cleans up if it is cancelled.
func runSaga(ctx context.Context, j *agent.Job[job.JSON]) error {
	if err := agent.AllowCleanup(ctx, 5*time.Second); err != nil {
		return err
	}
	child := task.Definition[jobScript, any]{Type: "work"}
	_, err := agent.Step(ctx, "a", func(ctx context.Context) (bool, error) {
		if agent.StepAttempt(ctx) == 1 {
			return false, errPlanned
		}
		return true, nil
	})
	if err == nil {
		_, err = agent.Race(ctx, "w", agent.Branches{"late": agent.Timer(2 * time.Second), "done": agent.Child(child.With(jobScript{RunMillis: 2000}), nil)})
	}
	if err != nil {
		_, undoErr := agent.Invoke(agent.Shield(ctx), "undo", child.With(jobScript{}))
		return cmp.Or(undoErr, err)
	}
	return j.ContinueAsNew(ctx, job.JSON(`{"do": "step"}`))
}

func (b *opBuilder) submitTree() {
	b.post("/v1/jobs", withFields(b.randomPolicies(), jsonObject{"type": treetest.JobType, "payload": randomTree(b.Rand)}))
	b.sleep(pick(b, 3*commitLatency, 20*commitLatency, 300*time.Millisecond))
}

// childRequests start parents, and list their descendants so that the other requests affect them too.
var childRequests = []weightedGenerator{
	{3, func(g *opBuilder) {
		g.submitTree()
		g.get("/v1/jobs?limit=8")
		g.maybeInterrupt()
	}},
	{3, func(g *opBuilder) {
		g.submitTree()
		g.post("/v1/jobs/@job:0/cancel", nil)
		g.sleep(pick(g, 5*commitLatency, 2*time.Second))
		g.post("/v1/jobs/@job:0/retry", nil)
	}},
	{8, func(g *opBuilder) {
		result := pick(g, jsonObject{"outcome": "suspended", "waits": []string{"w"}}, g.randomAgentResult())
		g.post("/v1/jobs", jsonObject{"type": "raw", "payload": jsonObject{"ms": pick(g, 5, 200, 4000), "send": g.randomList(2, g.randomChildStep), "result": result}})
		g.sleep(10 * commitLatency)
		g.get(pick(g, "/v1/jobs?limit=4", "/v1/runs?limit=2"))
	}},
	{6, func(g *opBuilder) {
		g.post("/v1/jobs", withFields(g.randomPolicies(), jsonObject{"type": "work", "payload": jsonObject{"do": "saga"}}))
		g.sleep(pick(g, 5*commitLatency, 300*time.Millisecond, 4*time.Second))
		g.maybeInterrupt()
		g.post("/v1/jobs/@job:0/cancel", jsonObject{"force": g.chance(20)})
		g.sleep(pick(g, 5*commitLatency, 2*time.Second))
		g.post("/v1/jobs/@job:0/retry", g.randomRetryBody())
	}},
	{3, func(g *opBuilder) { g.post("/v1/jobs/"+g.idPlaceholder("job")+"/retry", g.randomRetryBody()) }},
	{1, func(g *opBuilder) { // checkLiveness lifts the quota if the second request fails
		g.put("/v1/namespaces/default/quotas", jsonObject{"submissions_per_minute": 2})
		g.submitTree()
		g.put("/v1/namespaces/default/quotas", jsonObject{})
	}},
}
