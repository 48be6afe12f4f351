package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// orderAgent is an agent whose jobs fail after some work, until they are restocked. The payload selects the work.
type orderAgent struct {
	charges   atomic.Int32
	restocked atomic.Bool
}

const (
	undoneAndFailing = "{job: order, with: ok, compensate: {job: order, with: ok}}, {job: order, with: nothing}"
	paysOnce         = `job: order, with: "${{ index == 0 ? 'pay' : 'ok' }}", repeat: {until: "${{ index == 1 }}", max: 3}`
)

func startOrderAgent(f *fleet) *orderAgent {
	s := new(orderAgent)
	f.define("child", "steps: [{id: order, job: order}]")
	f.define("outer", "steps: [{foreach: [1], workflow: child}]")
	f.define("saga", "on_failure: compensate\nsteps: [{job: do, with: a, compensate: {job: do, with: b}}, {id: order, job: order}]")
	f.define("refund", "on_failure: compensate\nsteps: [{id: pay, job: do, with: a, compensate: {job: order}}, {job: order, with: nothing}]")
	f.define("caught", "on_failure: compensate\nsteps: [{id: order, job: order, catch: [{steps: [{log: a}]}]}, "+undoneAndFailing+"]")
	f.define("paid", "on_failure: compensate\nsteps: [{id: pay, job: order, with: pay}, "+undoneAndFailing+"]")
	f.define("paid_each", "on_failure: compensate\nsteps: [{foreach: [1], steps: [{id: pay, job: order, with: pay}]}, "+undoneAndFailing+"]")
	f.define("paid_first", "on_failure: compensate\nsteps: [{id: pay, "+paysOnce+"}, "+undoneAndFailing+"]")
	f.define("reversed", "on_failure: compensate\nsteps: [{foreach: [1], steps: [{job: order, with: pay, compensate: {job: order, with: ok}}]}, "+undoneAndFailing+"]")
	f.sim.StartAgent(agent.Config{ID: "shop"}, func(a *agent.Agent) {
		agent.Handle(a, "charge", func(context.Context, *agent.Job[int]) (int32, error) { return s.charges.Add(1), nil })
		agent.Handle(a, "order", s.order)
	})
	f.await("the shop has connected", func() bool {
		_, err := f.Agents.Get(f.t.Context(), "shop")
		return err == nil
	})
	return s
}

func (s *orderAgent) order(ctx context.Context, j *agent.Job[string]) (_ any, err error) {
	switch j.Args {
	case "ok":
		return true, nil
	case "nothing":
	case "sleep":
		err = agent.Sleep(ctx, "rest", time.Second)
	case "workflow":
		_, err = agent.Invoke(ctx, "sub", agent.Workflow[any]("paid", nil))
		return nil, err
	case "resumable":
		return agent.Invoke(ctx, "sub", agent.Workflow[any]("resumable", nil))
	case "child":
		_, err = agent.Invoke(ctx, "charge", task.Definition[int, int]{Type: "charge"}.With(0))
	default:
		_, err = agent.Step(ctx, "charge", func(context.Context) (int32, error) { return s.charges.Add(1), nil })
	}
	if err != nil || s.restocked.Load() || j.Args == "pay" {
		return nil, err
	}
	return nil, agent.Permanent(errors.New("out of stock"))
}

func TestRunRetryRepeatsDurableStepsOnlyIfForced(t *testing.T) {
	const order = "{id: order, job: order}"
	for name, c := range map[string]struct{ steps, from, named string }{
		"step":                {order, "", "step order"},
		"child job":           {"{id: order, job: order, with: child}", "", "step order"},
		"repeated step":       {`{id: order, job: order, with: "${{ index == 0 ? 'ok' : 'charge' }}", repeat: {until: "${{ index == 1 }}", max: 3}}`, "", "step order"},
		"loop item":           {"{id: each, foreach: [nothing, charge], tolerate: 1, job: order, with: '${{ item }}'}", "", "item 2 of step each"},
		"nested steps":        {"{id: each, foreach: [1], steps: [" + order + "]}", "", "item 1 of step each"},
		"child run":           {"{id: sub, workflow: child}", "", "step sub"},
		"grandchild run":      {"{id: sub, workflow: outer}", "", "step sub"},
		"rolled-back child":   {"{id: sub, workflow: saga}", "", "step sub"},
		"target":              {"{id: all, agents: id=shop, job: order}", "", "item 1 of step all"},
		"target's steps":      {"{id: all, agents: id=shop, steps: [" + order + "]}", "", "item 1 of step all"},
		"completed rollout":   {"{id: all, agents: {match: id=shop, tolerate: 1}, job: order}", "", "item 1 of step all"},
		"gate":                {"{job: do, with: a, agents: {match: zone, batch: 1, between: [" + order + "]}}", "", "step order"},
		"finally step":        {"{log: a, finally: [" + order + "]}", "", "step order"},
		"other branch":        {"{id: first, log: a}, {id: order, needs: [], job: order}", "first", "step order"},
		"compensation":        {"{id: sub, workflow: refund}", "", "the compensation of step pay"},
		"caught, rolled back": {"{id: sub, workflow: caught}", "", "step order"},
		"successful job":      {"{id: sub, workflow: paid}", "", "step pay"},
		"successful item":     {"{id: sub, workflow: paid_each}", "", "step pay"},
		"earlier repetition":  {"{id: sub, workflow: paid_first}", "", "step pay"},
		"successful finally":  {"{job: order, with: nothing, finally: [{id: pay, job: order, with: pay}]}", "", "step pay"},
		"automatic retry":     {"{id: group, retry: {max_attempts: 3}, steps: [" + order + "]}", "", "step group"},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "a1 a2", func(t *testing.T, f *fleet) {
				s := startOrderAgent(f)
				id := f.start("w", "steps: ["+c.steps+"]")
				f.must(f.Runs.Wait(t.Context(), id))
				s.restocked.Store(true)

				_, err := f.Runs.Retry(t.Context(), id, api.RetryRunRequest{From: c.from})
				e, _ := errors.AsType[*client.Error](err)
				if e == nil || e.Code != "retry_needs_force" || !strings.Contains(e.Error(), c.named) || s.charges.Load() != 1 {
					t.Fatalf("the retry returned %v after %d charges, want one charge and a refusal that names %s", err, s.charges.Load(), c.named)
				}
				command := fmt.Sprintf("`orrery run retry %d --force`", id)
				if c.from != "" {
					command = fmt.Sprintf("`orrery run retry %d --from %s --force`", id, c.from)
				}
				if !strings.Contains(e.Hint, command) {
					t.Errorf("the hint is %q, want %s", e.Hint, command)
				}

				f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{From: c.from, Force: true}))
				r := succeeds(f.Runs.Wait(t.Context(), id))(t)
				if onlyRollsBack := name == "compensation"; s.charges.Load() != 2 || r.State != job.RunCompleted && !onlyRollsBack {
					t.Errorf("the forced retry ended as %s after %d charges, want completed after 2", r.State, s.charges.Load())
				}
			})
		})
	}
}

func TestRunRetryNeedsNoForceIfNothingIsRepeatedSilently(t *testing.T) {
	const last = ", {job: order, with: nothing}"
	for name, c := range map[string]struct {
		steps, from string
		charges     int32
	}{
		"only a sleep":     {"{foreach: [1], job: order, with: sleep}", "", 0},
		"ignored failure":  {"{job: order, on_error: continue}" + last, "", 1},
		"tolerated item":   {"{foreach: [1], tolerate: 1, job: order}" + last, "", 1},
		"caught in child":  {"{foreach: [1], steps: [{job: order, catch: [{steps: [{job: order, with: nothing}]}]}]}", "", 1},
		"resumed child":    {"{foreach: [1], steps: [{job: order, with: pay}" + last + "]}", "", 1},
		"compensated job":  {"{workflow: reversed}", "", 2},
		"later repetition": {`{job: order, with: "${{ index == 0 ? 'pay' : 'nothing' }}", repeat: {until: "${{ index == 1 }}", max: 3}}`, "", 1},
		"named step":       {"{id: sub, workflow: child}", "sub", 2},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "", func(t *testing.T, f *fleet) {
				s := startOrderAgent(f)
				id := f.start("w", "steps: ["+c.steps+"]")
				f.must(f.Runs.Wait(t.Context(), id))
				s.restocked.Store(true)
				f.must(f.Runs.Retry(t.Context(), id, api.RetryRunRequest{From: c.from}))
				if r := succeeds(f.Runs.Wait(t.Context(), id))(t); r.State != job.RunCompleted || s.charges.Load() != c.charges {
					t.Errorf("the retry ended as %s after %d charges, want completed after %d", r.State, s.charges.Load(), c.charges)
				}
			})
		})
	}
}

func TestSecondRollbackDoesNotRepeatDurableSteps(t *testing.T) {
	withFleet(t, "a1", func(t *testing.T, f *fleet) {
		startOrderAgent(f)
		id := f.must(f.Runs.Start(t.Context(), "refund", nil, client.RunOptions{}))
		f.must(f.Runs.Wait(t.Context(), id))
		if got := rejectionCode(f.Runs.RollBack(t.Context(), id, "")); got != "retry_needs_force" {
			t.Errorf("the rollback returned %q, want retry_needs_force", got)
		}
	})
}

func TestGroupRetryRepeatsOnlySuccessfulDurableJobs(t *testing.T) {
	const caught = "{job: order, catch: [{steps: [{log: a}]}]}"
	for name, c := range map[string]struct {
		step    string
		charges int32
	}{
		"caught":               {caught, 1},
		"tolerated":            {"{foreach: [1], tolerate: 1, job: order}", 1},
		"caught in iteration":  {"{foreach: [1], steps: [" + caught + "]}", 1},
		"caught in repetition": {"{repeat: {until: '${{ true }}', max: 2}, steps: [" + caught + "]}", 1},
		"successful":           {"{job: order, with: pay}", 2},
	} {
		t.Run(name, func(t *testing.T) {
			withFleet(t, "", func(t *testing.T, f *fleet) {
				s := startOrderAgent(f)
				id := f.start("w", "steps: [{retry: {max_attempts: 2}, steps: ["+c.step+", {job: order, with: nothing}]}]")
				f.must(f.Runs.Wait(t.Context(), id))
				if got := s.charges.Load(); got != c.charges {
					t.Errorf("got %d charges, want %d", got, c.charges)
				}
			})
		})
	}
}

func TestJobRetryDoesNotSuggestResumingRolledBackRun(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		startOrderAgent(f)
		id := succeeds(f.Submit(t.Context(), api.Submission{Type: "order", Payload: job.JSON(`"workflow"`)}))(t).ID
		succeeds(f.Wait(t.Context(), id))(t)
		_, err := f.Jobs.Retry(t.Context(), id)
		e, _ := errors.AsType[*client.Error](err)
		if e == nil || strings.Contains(e.Hint, "run retry") || !strings.Contains(e.Hint, "--only sub") {
			t.Errorf("the retry returned %#v, want a refusal that suggests only a new run", e)
		}
	})
}

func TestJobRetryDoesNotRestartChildRun(t *testing.T) {
	withFleet(t, "", func(t *testing.T, f *fleet) {
		s := startOrderAgent(f)
		f.define("resumable", "steps: [{job: order, with: pay}, {job: order, with: nothing}]")
		id := succeeds(f.Submit(t.Context(), api.Submission{Type: "order", Payload: job.JSON(`"resumable"`)}))(t).ID
		succeeds(f.Wait(t.Context(), id))(t)
		succeeds(f.Jobs.Retry(t.Context(), id))(t)
		if j := succeeds(f.Wait(t.Context(), id))(t); j.State != job.Failed || s.charges.Load() != 1 {
			t.Errorf("the job is %s after %d charges, want a second failure and one charge", j.State, s.charges.Load())
		}
	})
}
