package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// fleetAgents are the targets of the rollouts in fleetNamespace.
var fleetAgents = []string{"f1", "f2", "f3"}

// startRollout starts a rollout whose command is "install RELEASE BROKEN_AGENT...".
func (b *opBuilder) startRollout(options jsonObject, brokenAgents ...string) {
	release := b.uniqueName("release-")
	if options["on_budget_exceeded"] == "rollback" {
		options["rollback_command"] = []string{"undo", release}
	}
	b.add(operation{MethodOrAction: doRollout, MustSucceed: b.mustSucceed, Body: encodeJSON(withFields(options, jsonObject{
		"match": "id=*", "command": append([]string{"install", release}, brokenAgents...), "offline": "wait",
	}))})
}

// startOvertakenRollout starts a slow rollout, and then a fast one with the same lock.
func (b *opBuilder) startOvertakenRollout() {
	b.startRollout(jsonObject{"batch": []string{"1"}, "delay": "1s", "lock": "fleet"})
	b.startRollout(jsonObject{"batch": []string{"3"}, "lock": "fleet"})
}

var rolloutOperations = []weightedGenerator{
	{2, func(g *opBuilder) {
		g.startOvertakenRollout()
		g.maybeInterrupt()
	}},
	{6, func(g *opBuilder) {
		options := g.randomFields(50, "tolerate", "1", "on_budget_exceeded", "rollback", "delay", "1s", "lock", "fleet")
		options["batch"] = []string{pick(g, "1", "1", "2")}
		g.startRollout(options, pick(g, nil, fleetAgents[:1], fleetAgents[1:2], fleetAgents[:2])...)
		g.maybeInterrupt()
	}},
	{2, func(g *opBuilder) { // nobody approves this rollout
		g.startRollout(jsonObject{"batch": []string{"1"}, "approval": true, "on_budget_exceeded": "rollback"})
		g.sleep(pick(g, 0, 300*time.Millisecond, time.Second))
		g.add(operation{MethodOrAction: doTerminate, Node: g.IntN(clusterSize)})
		g.maybeInterrupt()
	}},
}

// rollout is a rollout that the cluster has accepted.
type rollout struct {
	api.RolloutRequest
	path       string
	terminated bool // the cluster has acknowledged a termination request
}

// commandLedger records the commands that the fleet's agents have executed.
type commandLedger struct {
	mu         sync.Mutex
	executions map[commandKey][]execution
	// lockedReleases are the releases of the rollouts with the fleet's lock, oldest first.
	lockedReleases []string
}

type commandKey struct{ agent, program, release string }

type execution struct {
	start, end time.Time
	succeeded  bool
}

// register adds an exec handler that writes to the ledger.
func (l *commandLedger) register(a *agent.Agent, name string) {
	agent.Handle(a, "exec", func(ctx context.Context, j *agent.Job[job.JSON]) (any, error) {
		var c struct{ Argv []string }
		if err := json.Unmarshal(j.Payload, &c); err != nil {
			return nil, err
		}
		key, start := commandKey{name, c.Argv[0], c.Argv[1]}, time.Now()
		succeeded := ctxutil.Sleep(ctx, 500*time.Millisecond) && !slices.Contains(c.Argv[2:], name)
		l.mu.Lock()
		defer l.mu.Unlock()
		l.executions[key] = append(l.executions[key], execution{start, time.Now(), succeeded})
		if !succeeded {
			return nil, errPlanned
		}
		return jsonObject{}, nil
	})
}

func (e *episode) startRollout(o operation) {
	o.MethodOrAction, o.Namespace, o.Path = http.MethodPost, fleetNamespace, "/v1/rollouts"
	w := e.send(o)
	if !w.ok() {
		return
	}
	var run runSummary
	r := new(rollout)
	if err := errors.Join(json.Unmarshal(w.Body.Bytes(), &run), json.Unmarshal([]byte(o.Body), &r.RolloutRequest)); err != nil {
		e.t.Fatal(err)
	}
	r.path, e.rollouts = fmt.Sprint("/v1/runs/", run.ID), append(e.rollouts, r)
	if r.Lock != "" {
		e.ledger.lockedReleases = append(e.ledger.lockedReleases, r.Command[1])
	}
}

// terminateRollouts terminates the rollouts that would wait for an approval forever.
func (e *episode) terminateRollouts(o operation) {
	for _, r := range e.rollouts {
		if r.Approval && !r.terminated {
			o.MethodOrAction, o.Namespace, o.Path = http.MethodPost, fleetNamespace, r.path+"/terminate"
			r.terminated = e.send(o).ok()
		}
	}
}

// checkRollouts compares each finished rollout with the ledger, and keeps the others for later.
func (e *episode) checkRollouts() {
	time.Sleep(time.Second) // lets the latest termination take effect
	e.freeze()
	if err := e.ledger.checkOrder(); err != nil {
		e.failf("rollouts with the same lock ran out of order: %v", err)
	}
	e.rollouts = slices.DeleteFunc(e.rollouts, func(r *rollout) bool {
		if e.send(operation{MethodOrAction: http.MethodGet, Namespace: fleetNamespace, Path: r.path}).Code == http.StatusNotFound {
			return true // evicted by retention_size
		}
		var run struct{ State job.RunState }
		if e.get(fleetNamespace, r.path, &run); !run.State.Ended() {
			if r.terminated {
				e.failf("rollout %s is %s after it was terminated", r.path, run.State)
			}
			return false
		}
		var list api.RolloutTargets
		e.get(fleetNamespace, r.path+"/targets", &list)
		if err := e.ledger.check(r, run.State, list.Targets); err != nil {
			e.failf("rollout %s is %s, but %v\nrequest: %s\ntargets: %s", r.path, run.State, err, encodeJSON(r.RolloutRequest), encodeJSON(list))
		}
		return true
	})
}

// checkOrder returns an error if an agent installed or rolled back a release while it had a newer one.
func (l *commandLedger) checkOrder() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, executions := range l.executions {
		i := slices.Index(l.lockedReleases, key.release)
		if i < 0 {
			continue
		}
		for _, newer := range l.lockedReleases[i+1:] {
			if slices.ContainsFunc(executions, func(x execution) bool { return l.hasRelease(key.agent, newer, x.start) }) {
				return fmt.Errorf("agent %s ran %s %s after it had installed %s", key.agent, key.program, key.release, newer)
			}
		}
	}
	return nil
}

// hasRelease reports whether an agent had started to install a release by the given time, and had not rolled it back.
func (l *commandLedger) hasRelease(id, release string, at time.Time) bool {
	return slices.ContainsFunc(l.executions[commandKey{id, "install", release}], func(x execution) bool { return !x.start.After(at) }) &&
		!slices.ContainsFunc(l.executions[commandKey{id, "undo", release}], func(x execution) bool { return x.succeeded && !x.end.After(at) })
}

func (l *commandLedger) check(r *rollout, state job.RunState, targets []api.RolloutTarget) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var installs []execution // in the order of started
	var started []api.RolloutTarget
	for _, t := range targets {
		done, undone := l.executions[commandKey{t.Agent, "install", r.Command[1]}], l.executions[commandKey{t.Agent, "undo", r.Command[1]}]
		if err := r.checkTarget(state, t, done, undone); err != nil {
			return fmt.Errorf("agent %s %w", t.Agent, err)
		}
		if len(done) > 0 {
			started, installs = append(started, t), append(installs, done[0])
		}
	}
	return r.checkBatches(state, started, installs)
}

// checkTarget compares the status of a target with the commands that its agent has executed.
func (r *rollout) checkTarget(state job.RunState, t api.RolloutTarget, installs, undos []execution) error {
	succeeded := func(x execution) bool { return x.succeeded }
	mustRollBack := state == job.RunFailed && r.RollbackCommand != nil
	switch {
	case len(installs) > 1:
		return errors.New("ran the command more than once")
	case t.State == api.TargetSucceeded && !slices.ContainsFunc(installs, succeeded):
		return errors.New("did not install the release")
	case len(installs) > 0 && (t.State == api.TargetSkipped || t.State == api.TargetUnreachable):
		return errors.New("ran the command")
	case t.Rollback == api.RollbackRestored && !slices.ContainsFunc(undos, succeeded):
		return errors.New("was not restored")
	case mustRollBack && len(installs) > 0 && t.Rollback == "":
		return errors.New("was left out of the rollback")
	case state == job.RunCompleted && len(undos) > 0:
		return errors.New("was rolled back")
	}
	return nil
}

// checkBatches checks the batch size, the gates and the failure budget, given the targets that ran
// the command and their executions.
func (r *rollout) checkBatches(state job.RunState, targets []api.RolloutTarget, installs []execution) error {
	size, _ := strconv.Atoi(r.Batch[0])
	tolerated, _ := strconv.Atoi(r.Tolerate)
	failures := 0
	for i, t := range targets {
		peers, earlierFailures := 0, 0
		for k, other := range targets {
			switch {
			case other.Batch == t.Batch:
				peers++
			case other.Batch > t.Batch:
			case r.Approval, installs[i].start.Before(installs[k].end.Add(r.Delay.Duration() - time.Millisecond)):
				return fmt.Errorf("agent %s started before agent %s had finished and the gates had passed", t.Agent, other.Agent)
			case !installs[k].succeeded:
				earlierFailures++
			}
		}
		if peers > size || earlierFailures > tolerated {
			return fmt.Errorf("batch %d started %d targets after %d failures", t.Batch, peers, earlierFailures)
		}
		if !installs[i].succeeded {
			failures++
		}
	}
	if state == job.RunCompleted && failures > tolerated {
		return fmt.Errorf("%d targets failed", failures)
	}
	return nil
}
