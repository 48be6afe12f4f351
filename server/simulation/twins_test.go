package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	deviceID = "pump"
	twinPath = "/v1/agents/" + deviceID + "/twin"
)

// The behaviors of a device's twin handler.
const (
	handlerWorks    = "works"
	handlerHasNoFan = "has no fan" // applies and returns every field but "fan"
	handlerFails    = "fails"
	handlerHangs    = "hangs"
	handlerMissing  = "is missing"
)

// device is a machine that a Go agent configures. It outlives the agent's processes.
type device struct {
	episode *episode
	agent   *agent.Agent

	mu       sync.Mutex
	behavior string
	state    job.JSON // the true state
	// applied is the desired state of the current process's latest handler call, or nil unless that
	// call has succeeded.
	applied job.JSON
	// hanging is true if a handler call of the current process will never return.
	hanging bool
	// reportedMode is true if the device has passed its mode to Report since the handler last
	// succeeded. Omitting the mode from the handler's result may then not remove it.
	reportedMode bool
	// reportedState is true if the current process has no handler and has reported its whole state.
	reportedState bool
}

func (d *device) apply(ctx context.Context, desired job.JSON) (map[string]any, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.applied = nil
	switch d.behavior {
	case handlerFails:
		d.state = d.state.MergePatch(job.JSON(`{"mode":"broken"}`))
		return nil, errors.New("the valve is stuck")
	case handlerHangs:
		d.state, d.hanging = d.state.MergePatch(job.JSON(`{"mode":"busy"}`)), true
		d.mu.Unlock()
		<-ctx.Done()
		d.mu.Lock()
		return nil, ctx.Err()
	case handlerHasNoFan:
		d.state = desired.MergePatch(job.JSON(`{"fan":null}`))
	default:
		d.state = desired
	}
	d.applied = desired
	result := map[string]any{}
	if d.reportedMode {
		result["mode"], d.reportedMode = nil, false
	}
	err := json.Unmarshal(d.state, &result)
	return result, err
}

// start starts a new agent process. If powerLoss is true, the device loses its state.
func (d *device) start(behavior string, powerLoss bool) {
	d.behavior, d.applied, d.hanging, d.reportedState = behavior, nil, false, false
	if powerLoss {
		d.state = job.JSON("{}")
	}
	d.episode.startGoAgent(agent.Config{ID: deviceID}, func(a *agent.Agent) {
		d.agent = a
		agent.Handle(a, "work", runJobScript)
		if behavior != handlerMissing {
			agent.HandleTwin(a, d.apply)
		}
	})
}

func (d *device) report(patch string) {
	if err := d.agent.Report(context.Background(), job.JSON(patch)); err != nil {
		d.episode.failf("report %s: %v", patch, err)
	}
}

// change modifies the device's state and reports the change. The first report of a process without
// a handler contains the whole state.
func (d *device) change(patch string) string {
	d.mu.Lock()
	d.state, d.reportedMode = d.state.MergePatch(job.JSON(patch)), true
	if d.behavior == handlerMissing && !d.reportedState {
		patch, d.reportedState = string(d.state), true
	}
	d.mu.Unlock()
	d.report(patch)
	return "the device changes and reports " + patch
}

// injectRandomFault changes the device, its twin or the cluster, and describes the change.
func (d *device) injectRandomFault(r *rand.Rand) string {
	e := d.episode
	oneOf := func(options ...string) string { return options[r.IntN(len(options))] }
	switch r.IntN(13) {
	case 0, 1, 2:
		patch := oneOf(`{"mode":"day"}`, `{"mode":"night"}`, `{"mode":null}`, `{"fan":{"speed":3,"angle":1}}`, `{"fan":{"angle":null}}`, `{"fan":null}`)
		e.send(operation{MethodOrAction: http.MethodPatch, Path: twinPath + "/desired", Body: patch})
		return "desire " + patch
	case 3, 4:
		action, powerLoss, deleteAgent := oneOf(doKillAgent, doStopAgent), r.IntN(2) == 0, r.IntN(4) == 0
		behavior := oneOf(handlerWorks, handlerWorks, handlerWorks, handlerHasNoFan, handlerFails, handlerHangs, handlerMissing, handlerMissing)
		e.agents[deviceID].injectFault(action)
		if deleteAgent {
			time.Sleep(time.Second)
			e.send(operation{MethodOrAction: http.MethodDelete, Path: "/v1/agents/" + deviceID})
		}
		d.start(behavior, powerLoss)
		return fmt.Sprintf("%s and start with a handler that %s (power loss: %t, agent deleted: %t)", action, behavior, powerLoss, deleteAgent)
	case 5:
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.behavior != handlerMissing {
			d.behavior = oneOf(handlerWorks, handlerWorks, handlerFails, handlerHangs)
		}
		return "the handler now " + d.behavior
	case 6:
		return d.change(`{"mode":"manual"}`)
	case 9:
		if d.behavior == handlerMissing {
			return d.change(oneOf(`{"mode":"day"}`, `{"mode":"night"}`, `{"mode":null}`))
		}
		const patch = `{"mode":"repair"}`
		d.mu.Lock()
		d.state = d.state.MergePatch(job.JSON(patch))
		d.mu.Unlock()
		e.send(operation{MethodOrAction: http.MethodPatch, Path: twinPath + "/reported", Body: patch})
		e.execute(operation{MethodOrAction: doDisconnect, Agent: deviceID, Duration: time.Second})
		d.settle()
		return "a script changes the device and reports " + patch + ", and the agent reconnects"
	case 7:
		e.send(operation{MethodOrAction: http.MethodDelete, Path: twinPath})
		if d.reportedState {
			d.report(string(d.state)) // the agent does not notice the deletion
		}
		return "delete the twin"
	case 8:
		action := oneOf(doAudit, doRestore)
		e.execute(operation{MethodOrAction: action, Path: "&paused=false"})
		return action
	default:
		action := oneOf(doDisconnect, doDisconnect, doSuspend, doRestart)
		e.execute(operation{MethodOrAction: action, Agent: deviceID, Duration: time.Second})
		return action
	}
}

// settle waits until the agent has reconnected and its handler has had a chance to run.
func (d *device) settle() {
	// After a kill or a restore, the ID may be reserved for another process for 15 seconds. The agent
	// then needs up to 10 seconds to try again.
	time.Sleep(30 * time.Second)
	d.mu.Lock()
	mayRetry := d.applied == nil && d.behavior == handlerWorks && !d.hanging
	d.mu.Unlock()
	if mayRetry {
		time.Sleep(time.Minute) // the handler's maximum backoff
	}
	synctest.Wait()
}

// check compares the cluster's view of the device with its true state.
func (d *device) check() {
	e := d.episode
	w := e.send(operation{MethodOrAction: http.MethodGet, Path: twinPath})
	if w.Code == http.StatusNotFound {
		return
	}
	var twin api.Twin
	if err := json.Unmarshal(w.Body.Bytes(), &twin); err != nil || w.Code != http.StatusOK {
		e.failf("GET %s returned %d: %s", twinPath, w.Code, w.Body)
	}
	differing := listAll[api.TwinSummary](e, "", "/v1/twins?differs=true", "twins")
	d.mu.Lock()
	defer d.mu.Unlock()
	desired := twin.Desired.State
	applied := desired != nil && d.applied != nil && d.applied.Equal(desired)
	known := applied || d.reportedState
	want := desired == nil || known && d.state.Difference(desired) == nil
	if !known && string(desired) == "{}" && twin.Error == "" {
		want = twin.Difference == nil // any call to Report confirms an empty desired state
	}
	switch {
	case (twin.Difference == nil) != want || (len(differing) == 0) != want:
		e.failf("got twin %s and %d differing twins, want converged=%t because the device has %s", w.Body, len(differing), want, d.state)
	case (applied || d.reportedState && twin.Reported.Version != 0) && !twin.Reported.State.Equal(d.state):
		e.failf("got reported state %s, but the device has %s", twin.Reported.State, d.state)
	case desired != nil && !applied && d.behavior == handlerWorks && !d.hanging:
		e.failf("the handler works, but has not applied %s", desired)
	case desired != nil && d.applied == nil && d.behavior == handlerFails && !d.hanging && twin.Error == "":
		e.failf("got twin %s, want the handler's error", w.Body)
	}
}

// simulateDevice calls fn with a device whose agent has just started with a working handler.
func simulateDevice(t *testing.T, fn func(*episode, *device)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, 0)
		e.startCluster(1)
		defer e.stop()
		d := &device{episode: e}
		d.start(handlerWorks, true)
		fn(e, d)
	})
}

// TestTwinMatchesDevice injects random faults, alone and in quick succession. After they have
// settled, the twin must have converged if and only if the device is in the desired state and its
// current process has applied or reported that state.
func TestTwinMatchesDevice(t *testing.T) {
	t.Parallel()
	for i := range uint64(testenv.NormalOrLong(1, 40)) {
		seed := *flagFirstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			simulateDevice(t, func(e *episode, d *device) {
				r := rand.New(rand.NewPCG(seed, 2))
				var history []string
				for range testSize(4, 8, 60) {
					for range 1 + r.IntN(3) {
						history = append(history, d.injectRandomFault(r))
						time.Sleep(time.Duration(r.IntN(3)) * 400 * time.Millisecond)
					}
					d.settle()
					if d.check(); e.failureCount.Load() > 0 {
						e.t.Fatalf("faults:\n%s", strings.Join(history, "\n"))
					}
					history = append(history, "settle")
				}
			})
		})
	}
}

// TestReportedFieldsCanBeRemoved removes fields through Report and through the handler's result.
// Neither may remove the other's fields.
func TestReportedFieldsCanBeRemoved(t *testing.T) {
	t.Parallel()
	simulateDevice(t, func(e *episode, d *device) {
		for _, step := range []struct{ desire, report, want string }{
			{desire: `{"mode":"day","fan":{"speed":3,"angle":1}}`, want: `{"mode":"day","fan":{"speed":3,"angle":1}}`},
			{report: `{"serial":7,"fan":{"rpm":900}}`, want: `{"mode":"day","serial":7,"fan":{"speed":3,"angle":1,"rpm":900}}`},
			{desire: `{"mode":null,"fan":{"angle":null}}`, want: `{"serial":7,"fan":{"speed":3,"rpm":900}}`},
			{report: `{"serial":null,"fan":{"rpm":null}}`, want: `{"fan":{"speed":3}}`},
			{desire: `{"fan":null}`, want: `{}`},
		} {
			if step.report != "" {
				d.report(step.report)
			} else {
				e.send(operation{MethodOrAction: http.MethodPatch, Path: twinPath + "/desired", Body: step.desire})
			}
			time.Sleep(time.Second)
			var twin api.Twin
			if e.get("", twinPath, &twin); !twin.Reported.State.Equal(job.JSON(step.want)) {
				e.failf("after %+v: got reported state %s", step, twin.Reported.State)
			}
		}
	})
}

// wantTwin waits for the agent to settle, and then checks the reported state and convergence.
func (d *device) wantTwin(when, reported string, converged bool) {
	d.settle()
	var twin api.Twin
	d.episode.get("", twinPath, &twin)
	if !twin.Reported.State.Equal(job.JSON(reported)) || (twin.Difference == nil) != converged {
		d.episode.failf("%s: got reported state %s and difference %s, want %s and converged=%t", when, twin.Reported.State, twin.Difference, reported, converged)
	}
}

// TestReconnectRepeatsTwinHandler checks that a handler's result counts only in its own session.
func TestReconnectRepeatsTwinHandler(t *testing.T) {
	t.Parallel()
	simulateDevice(t, func(e *episode, d *device) {
		e.send(operation{MethodOrAction: http.MethodPatch, Path: twinPath + "/desired", Body: `{"mode":"day"}`})
		d.wantTwin("at the start", `{"mode":"day"}`, true)
		d.mu.Lock()
		d.behavior = handlerHangs
		d.mu.Unlock()
		e.send(operation{MethodOrAction: http.MethodPatch, Path: twinPath + "/reported", Body: `{"mode":"night"}`})
		e.execute(operation{MethodOrAction: doSuspend, Duration: time.Second})
		d.wantTwin("after a failover", `{"mode":"night"}`, false)
		e.execute(operation{MethodOrAction: doDisconnect, Agent: deviceID, Duration: time.Second})
		d.wantTwin("after a reconnect", `{"mode":"night"}`, false)
		d.report(`{"serial":7}`)
		d.wantTwin("after an unrelated report", `{"serial":7}`, false)
	})
}

// TestReportReplacesStoredState checks an agent whose state comes only from Report.
func TestReportReplacesStoredState(t *testing.T) {
	t.Parallel()
	for _, behavior := range []string{handlerMissing, handlerHangs} {
		simulateDevice(t, func(e *episode, d *device) {
			d.report(`{"valve":"closed"}`)
			e.send(operation{MethodOrAction: http.MethodPatch, Path: twinPath + "/desired", Body: `{"firmware":2}`})
			e.agents[deviceID].injectFault(doKillAgent)
			d.start(behavior, true)
			d.settle()
			d.report(`{"firmware":2}`)
			d.wantTwin("in a new process", `{"firmware":2}`, true)
			e.execute(operation{MethodOrAction: doDisconnect, Agent: deviceID, Duration: time.Second})
			d.wantTwin("after a reconnect", `{"firmware":2}`, true)
			e.execute(operation{MethodOrAction: doAudit})
			d.report(`{"firmware":3}`)
			e.execute(operation{MethodOrAction: doRestore, Path: "&paused=false"})
			d.wantTwin("after a restore", `{"firmware":3}`, false)
		})
	}
}
