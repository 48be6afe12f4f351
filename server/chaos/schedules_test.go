//go:build linux

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// tickInterval is the interval between the ticks of every schedule in scheduleCases.
const tickInterval = job.Time(job.Second)

// These expressions both fire once per tickInterval.
const (
	everySecondCron     = "* * * * * *"
	everySecondInterval = "@every 1s"
)

// tickJobType is the type of the jobs that the schedules create.
const tickJobType = "tick"

// scheduleCase describes a schedule and the action that the suite periodically performs on it.
type scheduleCase struct {
	name           string
	expression     string
	catchUp        job.CatchUp
	overlap        job.OverlapPolicy
	payload        workPayload
	periodicAction scheduleAction
}

// scheduleAction is an operation that the suite repeats on a schedule during the fault phase.
type scheduleAction uint8

const (
	actionNone        scheduleAction = iota
	actionRunManually                // trigger a job manually
	actionPause                      // pause and resume
	actionReplace                    // switch to an equivalent expression
	actionRecreate                   // delete and create again with the same name
)

// scheduleCases returns the schedules that every chaos run creates. For the schedules that forbid
// overlap, a job sometimes takes longer than the interval between ticks.
func scheduleCases() []scheduleCase {
	quick := workPayload{Behavior: "quick"}
	slow := workPayload{Behavior: "slow", SleepSteps: 50}
	all := job.CatchUp{Policy: job.CatchUpAll, Window: job.Day, Max: 200}
	none, last := job.CatchUp{Policy: job.CatchUpNone}, job.CatchUp{}
	return []scheduleCase{
		{"last", everySecondCron, last, job.OverlapAllow, quick, actionNone},
		{"none", everySecondInterval, none, job.OverlapAllow, quick, actionNone},
		{"all", everySecondCron, all, job.OverlapAllow, quick, actionNone},
		{"skip", everySecondInterval, last, job.OverlapSkip, workPayload{Behavior: "flaky", SleepSteps: 30}, actionRunManually},
		{"queue-one", everySecondCron, all, job.OverlapQueueOne, slow, actionNone},
		{"cancel-running", everySecondInterval, last, job.OverlapCancelRunning, slow, actionNone},
		{"paused", everySecondCron, all, job.OverlapAllow, quick, actionPause},
		{"paused-queue", everySecondInterval, last, job.OverlapQueueOne, slow, actionPause},
		{"replaced", everySecondCron, all, job.OverlapAllow, quick, actionReplace},
		{"renewed", everySecondInterval, none, job.OverlapAllow, quick, actionRecreate},
	}
}

func (c scheduleCase) definition() api.ScheduleDefinition {
	return api.ScheduleDefinition{
		Expressions: []string{c.expression},
		CatchUp:     api.CatchUpConfig{Policy: c.catchUp.Policy, Window: c.catchUp.Window.Duration(), Max: c.catchUp.Max},
		Overlap:     c.overlap,
		Template:    api.ScheduleTemplate{Type: tickJobType, Payload: c.payload, Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond}, MaxAttempts: 20},
	}
}

// scheduleInstance is a schedule from its creation until its deletion or the end of the run.
type scheduleInstance struct {
	scheduleCase
	id job.ID
	// intervalAnchor is the creation time, truncated to a second. The first tick is one second
	// later.
	intervalAnchor job.Time
	// finalState is the schedule at the end of the run, or nil if it was deleted earlier.
	// finalStateReadAt is when the request for that state was sent.
	finalState       *api.Schedule
	finalStateReadAt job.Time
	// finalTickHistory is the tick history at the end of the run, newest first.
	finalTickHistory []*api.Tick
}

// scheduleWorkload creates and changes schedules, and records every instance.
type scheduleWorkload struct {
	jobWorkload *jobWorkload
	violations  *violationLog

	mu        sync.Mutex
	instances []*scheduleInstance // in order of creation
}

// operationTimeout is how long an operation is retried. It is longer than any fault, so the
// operation's outcome is known before the timeout expires.
const operationTimeout = 60 * time.Second

// retryUntilDone retries an operation until it succeeds, and reports whether it succeeded. It
// records a violation if the operation times out or gets a 4xx status other than 409 or 429.
func (w *scheduleWorkload) retryUntilDone(ctx context.Context, r *rand.Rand, description string, do func(ctx context.Context, c *client.Client) error) bool {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), operationTimeout)
	defer cancel()
	for {
		err := do(ctx, w.jobWorkload.newShuffledClient(r, credentials.operator))
		e, known := errors.AsType[*client.Error](err)
		switch {
		case err == nil:
			return true
		case known && e.Status >= 400 && e.Status < 500 && e.Status != http.StatusTooManyRequests && e.Status != http.StatusConflict:
			w.violations.add(8, "%s was rejected: %v", description, err)
			return false
		case w.violations.runAbandoned.Load():
			return false
		}
		if !ctxutil.Sleep(ctx, 100*time.Millisecond) {
			w.violations.add(8, "%s did not succeed within %s: %v", description, operationTimeout, err)
			return false
		}
	}
}

// create creates a schedule and records its instance. It returns nil on failure.
func (w *scheduleWorkload) create(ctx context.Context, r *rand.Rand, t scheduleCase) (i *scheduleInstance) {
	w.retryUntilDone(ctx, r, "creating schedule "+t.name, func(ctx context.Context, c *client.Client) error {
		row, err := c.Schedules.Put(ctx, t.name, t.definition(), client.Precondition{})
		if err == nil {
			i = &scheduleInstance{scheduleCase: t, id: row.ID, intervalAnchor: row.IntervalAnchor}
		}
		return err
	})
	if i != nil {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.instances = append(w.instances, i)
	}
	return i
}

// recreate deletes a schedule and creates it again.
func (w *scheduleWorkload) recreate(ctx context.Context, r *rand.Rand, t scheduleCase) *scheduleInstance {
	if !w.retryUntilDone(ctx, r, "deleting schedule "+t.name, func(ctx context.Context, c *client.Client) error {
		err := c.Schedules.Delete(ctx, t.name, client.Precondition{})
		if e, ok := errors.AsType[*client.Error](err); ok && e.Status == http.StatusNotFound {
			return nil // an earlier attempt of this request already deleted the schedule
		}
		return err
	}) {
		return nil
	}
	return w.create(ctx, r, t)
}

// maxOpenManualJobs bounds a schedule's backlog. Its jobs run one at a time, and each retry waits behind
// the other workloads' jobs, so the backlog could otherwise grow throughout a soak.
const maxOpenManualJobs = 5

// run creates a schedule and performs its periodic action until ctx is done.
func (w *scheduleWorkload) run(ctx context.Context, seed uint64, t scheduleCase, number uint64) {
	r := rand.New(rand.NewPCG(seed, 500+number))
	i := w.create(ctx, r, t)
	for i != nil && sleepUntilNearTick(ctx, r) {
		switch t.periodicAction {
		case actionNone:
		case actionRunManually:
			w.retryUntilDone(ctx, r, "manually running schedule "+t.name, func(ctx context.Context, c *client.Client) error {
				schedule, err := c.Schedules.Get(ctx, t.name)
				if err != nil || schedule.Open >= maxOpenManualJobs {
					return err
				}
				_, err = c.Schedules.Run(ctx, t.name, "chaos")
				return err
			})
		case actionPause:
			w.pause(ctx, r, t)
		case actionReplace:
			if t.expression == everySecondCron {
				t.expression = everySecondInterval
			} else {
				t.expression = everySecondCron
			}
			w.retryUntilDone(ctx, r, "changing schedule "+t.name, func(ctx context.Context, c *client.Client) error {
				_, err := c.Schedules.Put(ctx, t.name, t.definition(), client.Precondition{})
				return err
			})
		case actionRecreate:
			i = w.recreate(ctx, r, t)
		}
	}
}

// sleepUntilNearTick sleeps for up to five seconds and wakes within 30 ms of a whole second. The
// caller's next action then races with any schedule tick that is due at that second.
func sleepUntilNearTick(ctx context.Context, r *rand.Rand) bool {
	at := time.Now().Add(time.Duration(1+r.IntN(5)) * time.Second).Truncate(time.Second)
	at = at.Add(time.Duration(r.IntN(40)-30) * time.Millisecond)
	return ctxutil.Sleep(ctx, time.Until(at))
}

// pause pauses a schedule for a few seconds. Half of the time, it sets a time at which the schedule
// resumes automatically.
func (w *scheduleWorkload) pause(ctx context.Context, r *rand.Rand, t scheduleCase) {
	autoResume := r.IntN(2) == 0
	w.retryUntilDone(ctx, r, "pausing schedule "+t.name, func(ctx context.Context, c *client.Client) error {
		var until time.Time
		reason := "chaos"
		if autoResume {
			until = time.Now().Add(2500 * time.Millisecond).Truncate(time.Millisecond)
			reason = job.TimeOf(until).String() // tickReplay reads the expiry from the pause event
		}
		_, err := c.Schedules.Pause(ctx, t.name, reason, until)
		if e, ok := errors.AsType[*client.Error](err); ok && autoResume && e.Status == http.StatusBadRequest {
			return errors.New(e.Detail) // the resume time has already passed; return a plain error, so that retryUntilDone tries again
		}
		return err
	})
	ctxutil.Sleep(ctx, time.Duration(1500+r.IntN(3000))*time.Millisecond)
	w.resume(ctx, r, t)
}

func (w *scheduleWorkload) resume(ctx context.Context, r *rand.Rand, t scheduleCase) {
	w.retryUntilDone(ctx, r, "resuming schedule "+t.name, func(ctx context.Context, c *client.Client) error {
		_, err := c.Schedules.Resume(ctx, t.name)
		return err
	})
}

// liveInstances returns the newest instance of each scheduleCase.
func (w *scheduleWorkload) liveInstances() (out []*scheduleInstance) {
	w.mu.Lock()
	defer w.mu.Unlock()
	newest := map[string]*scheduleInstance{}
	for _, i := range w.instances {
		newest[i.name] = i
	}
	for _, c := range scheduleCases() {
		if i := newest[c.name]; i != nil {
			out = append(out, i)
		}
	}
	return out
}

// scheduleSettleTime is how long the schedules run without faults before they are stopped.
const scheduleSettleTime = 2 * time.Second

// stopSchedules pauses all schedules and records their final state and tick history. The workload
// must have stopped.
func (w *scheduleWorkload) stopSchedules(ctx context.Context, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 499))
	for _, i := range w.liveInstances() {
		w.resume(ctx, r, i.scheduleCase)
	}
	ctxutil.Sleep(ctx, scheduleSettleTime)
	for _, i := range w.liveInstances() {
		i.finalStateReadAt = job.TimeOf(time.Now())
		w.retryUntilDone(ctx, r, "pausing schedule "+i.name, func(ctx context.Context, c *client.Client) (err error) {
			i.finalState, err = c.Schedules.Pause(ctx, i.name, "end of the chaos run", time.Time{})
			return err
		})
		w.retryUntilDone(ctx, r, "reading the history of schedule "+i.name, func(ctx context.Context, c *client.Client) error {
			i.finalTickHistory = nil
			for t, err := range c.Schedules.Ticks(ctx, i.name, client.TickOptions{PageSize: job.MaxTicksKept, Linearizable: true}) {
				if err != nil {
					return err
				}
				i.finalTickHistory = append(i.finalTickHistory, t)
			}
			return nil
		})
	}
}

// fetchScheduleJSONByName returns the JSON encoding of each schedule on a node, by name.
func fetchScheduleJSONByName(ctx context.Context, n *node) (map[string]string, error) {
	c := newClient(client.Config{Addr: n.httpAddr})
	out := map[string]string{}
	for s, err := range c.Schedules.List(ctx, client.ScheduleOptions{Linearizable: true}) {
		if err != nil {
			return nil, fmt.Errorf("list schedules on %s: %w", n.name, err)
		}
		text, err := json.Marshal(s.Schedule)
		if err != nil {
			return nil, err
		}
		out[s.Name] = string(text)
	}
	return out, nil
}

// checkSchedules checks the ticks and their jobs (invariant 8), and compares the schedules of all
// nodes.
func (ha *harness) checkSchedules(ctx context.Context, feed []job.Event) {
	ha.scheduleWorkload.mu.Lock()
	instances := ha.scheduleWorkload.instances
	ha.scheduleWorkload.mu.Unlock()
	seen := checkTicks(feed, instances, ha.violations)
	var first []*job.Job
	var rows map[string]string
	for i, n := range ha.nodes {
		jobs, err := ha.listJobs(ctx, n, client.Filter{Types: []string{tickJobType}})
		if err != nil {
			ha.violations.add(8, "%v", err)
			continue
		}
		checkTickJobs(n.name, jobs, seen.originByJobID, ha.violations)
		got, err := fetchScheduleJSONByName(ctx, n)
		if err != nil {
			ha.violations.add(8, "%v", err)
			continue
		}
		if i == 0 {
			first, rows = jobs, got
			continue
		}
		checkSameJobRows(ha.nodes[0].name, n.name, first, jobs, ha.violations)
		if !maps.Equal(got, rows) {
			ha.violations.add(4, "schedules differ: %s has %v, but %s has %v", ha.nodes[0].name, rows, n.name, got)
		}
	}
	ha.logf("%d schedules, %d pauses: %d ticks fired, %d missed, %d skipped, %d paused",
		len(instances), seen.pauseCount, seen.counts.Fired, seen.counts.Missed, seen.counts.Skipped, seen.counts.Paused)
}
