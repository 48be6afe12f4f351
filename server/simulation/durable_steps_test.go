package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// statement is one statement of a random handler.
type statement struct {
	// kind is step, flaky, fallback, sleep, wait, shared wait, timeout, invoke, loop or goroutines.
	kind     string
	duration time.Duration
	// lists holds the body of a loop, which runs twice, or one list for each goroutine.
	lists [][]statement
	// cancelsSiblings makes a goroutine's error cancel the others, as errgroup.WithContext does.
	cancelsSiblings bool
}

func randomStatements(r *rand.Rand, depth int) (list []statement) {
	kinds := []string{"step", "flaky", "fallback", "sleep", "sleep", "wait", "shared wait", "timeout", "invoke"}
	if depth > 0 {
		kinds = append(kinds, "loop", "goroutines", "goroutines", "goroutines")
	}
	durations := []time.Duration{0, 300 * time.Millisecond, 1200 * time.Millisecond, 4 * time.Second, 9 * time.Second}
	for range 1 + r.IntN(2) + depth/2 {
		s := statement{kind: kinds[r.IntN(len(kinds))], duration: durations[r.IntN(len(durations))], cancelsSiblings: r.IntN(2) == 0}
		for range map[string]int{"loop": 1, "goroutines": 2 + r.IntN(2)}[s.kind] {
			s.lists = append(s.lists, randomStatements(r, depth-1))
		}
		list = append(list, s)
	}
	return list
}

// sharedSignal is the signal that all goroutines compete for. Each goroutine also has its own.
const sharedSignal = "shared"

// signalsFor lists the signals that the statements consume, in an order in which they can.
func signalsFor(list []statement, ownSignal string) (names []string) {
	for i, s := range list {
		switch s.kind {
		case "wait":
			names = append(names, ownSignal)
		case "shared wait":
			names = append(names, sharedSignal)
		case "loop":
			names = append(names, slices.Repeat(signalsFor(s.lists[0], ownSignal), 2)...)
		case "goroutines":
			for n, branch := range s.lists {
				names = append(names, signalsFor(branch, fmt.Sprintf("%s.%d.%d", ownSignal, i, n))...)
			}
		}
	}
	return names
}

// handlerResult is the result of a random handler. Shared is sorted, because goroutines may receive
// the shared signals in any order.
type handlerResult struct {
	Values map[string]string
	Shared []string
}

// randomJob executes the attempts of one job with a random handler, and checks the guarantees.
type randomJob struct {
	episode *episode
	program []statement
	// The handler sends on interrupts at boundary number interruptAt, which counts from 1 across
	// attempts. It receives the reply on the channel that it sent.
	interruptAt int
	interrupts  chan chan string

	mu         sync.Mutex
	boundaries int
	// recorded holds the steps for which the SDK has returned a recorded outcome.
	recorded     map[string]bool
	firstReached map[string]time.Time
}

var errPlanned = errors.New("planned failure")

// boundary is called before and after each statement, and inside each step.
func (j *randomJob) boundary(ctx context.Context) error {
	j.mu.Lock()
	j.boundaries++
	interrupt := j.boundaries == j.interruptAt
	j.mu.Unlock()
	if !interrupt {
		return nil
	}
	reply := make(chan string, 1)
	j.interrupts <- reply
	switch <-reply {
	case "error":
		return errPlanned
	case doKillAgent, "cancel":
		<-ctx.Done()
		return context.Cause(ctx)
	}
	return nil
}

// note sets flags[name], and reports whether it was already set.
func (j *randomJob) note(flags map[string]bool, name string, set bool) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	was := flags[name]
	flags[name] = was || set
	return was
}

func (j *randomJob) runList(ctx context.Context, list []statement, prefix, ownSignal string, out *handlerResult) error {
	for i, s := range list {
		name := fmt.Sprint(prefix, "/", i)
		if err := j.boundary(ctx); err != nil {
			return err
		}
		value, err := j.runStatement(ctx, s, name, ownSignal, i, out)
		if err != nil {
			return err
		}
		j.mu.Lock()
		if s.kind == "shared wait" {
			out.Shared = append(out.Shared, value)
		} else {
			out.Values[name] = value
		}
		j.mu.Unlock()
	}
	return j.boundary(ctx)
}

func (j *randomJob) runStatement(ctx context.Context, s statement, name, ownSignal string, index int, out *handlerResult) (string, error) {
	switch s.kind {
	case "step", "flaky":
		return j.runStep(ctx, name, s.duration, s.kind == "flaky")
	case "fallback": // the first step would succeed if it were tried again
		value, err := j.runStep(ctx, name, s.duration, true, agent.MaxAttempts(1))
		if _, failed := errors.AsType[*agent.StepError](err); failed {
			return j.runStep(ctx, name+" fallback", 0, false)
		}
		return value, err
	case "invoke":
		script := jobScript{Action: "result", OutputBytes: len(name), RunMillis: int(s.duration.Milliseconds())}
		return agent.Invoke(ctx, name, task.Definition[jobScript, string]{Type: "work"}.With(script))
	case "sleep":
		return "", j.checkWakeTime(name, s.duration, func() error { return agent.Sleep(ctx, name, s.duration) })
	case "timeout":
		return "", j.checkWakeTime(name, s.duration, func() error {
			_, err := agent.WaitForTimeout(ctx, name, ownSignal+".never", s.duration)
			if errors.Is(err, agent.ErrNoSignal) {
				return nil
			}
			return errors.Join(errPlanned, err)
		})
	case "wait":
		payload, err := agent.WaitFor(ctx, name, ownSignal)
		return string(payload), err
	case "shared wait": // WaitFor rejects concurrent waits for one signal
		var payload job.JSON
		_, err := agent.Race(ctx, name, agent.Branches{"signal": agent.Signal(sharedSignal, &payload)})
		return string(payload), err
	case "loop":
		if err := j.runList(ctx, s.lists[0], name+"#1", ownSignal, out); err != nil {
			return "", err
		}
		return "", j.runList(ctx, s.lists[0], name+"#2", ownSignal, out)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	errs := make([]error, len(s.lists))
	for n, branch := range s.lists {
		wg.Go(func() {
			errs[n] = j.runList(ctx, branch, fmt.Sprint(name, "#", n), fmt.Sprintf("%s.%d.%d", ownSignal, index, n), out)
			// A cancellation is a recorded outcome, so an injected error that caused one would change the result.
			if errs[n] != nil && s.cancelsSiblings && !errors.Is(errs[n], errPlanned) {
				cancel(errs[n])
			}
		})
	}
	wg.Wait()
	return "", errors.Join(errs...)
}

// runStep runs a step that takes the time d. If "fails" is set, the step fails in its first attempt.
func (j *randomJob) runStep(ctx context.Context, name string, d time.Duration, fails bool, options ...agent.RetryOption) (string, error) {
	value, err := agent.Step(ctx, name, func(ctx context.Context) (string, error) {
		if j.note(j.recorded, name, false) {
			j.episode.failf("step %s ran again after it was recorded", name)
		}
		if err := j.boundary(ctx); err != nil {
			return "", err
		}
		select {
		case <-time.After(d):
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
		if fails && agent.StepAttempt(ctx) == 1 {
			return "", &agent.Error{Kind: "flaky", Message: name}
		}
		return "result of " + name, nil
	}, options...)
	_, isRecordedFailure := errors.AsType[*agent.StepError](err)
	j.note(j.recorded, name, err == nil || isRecordedFailure)
	return value, err
}

// checkWakeTime checks that a sleep does not end early. Without interruptions, it must not end late
// either, whatever other goroutines are doing.
func (j *randomJob) checkWakeTime(name string, d time.Duration, sleep func() error) error {
	j.mu.Lock()
	if j.firstReached[name].IsZero() {
		j.firstReached[name] = time.Now()
	}
	start := j.firstReached[name]
	j.mu.Unlock()
	if err := sleep(); err != nil {
		return err
	}
	slept, isReplay := time.Since(start), j.note(j.recorded, name, true)
	j.mu.Lock()
	defer j.mu.Unlock()
	isUndisturbed := j.interruptAt == 0
	if slept < d || slept > d+100*time.Millisecond && isUndisturbed && !isReplay {
		j.episode.failf("the sleep %s of %s ended after %s", name, d, slept)
	}
	return nil
}

func (j *randomJob) handle(ctx context.Context) (handlerResult, error) {
	out := handlerResult{Values: map[string]string{}}
	err := j.runList(ctx, j.program, "", "own", &out)
	slices.Sort(out.Shared)
	return out, err
}

// execute submits the job, sends its signals over time, interrupts it once and returns its result.
func (j *randomJob) execute(agentName, interruption string) string {
	e := j.episode
	post := func(path, body string) []byte {
		return e.send(operation{MethodOrAction: http.MethodPost, Path: path, Body: body, MustSucceed: true}).Body.Bytes()
	}
	var row struct {
		ID     job.ID
		State  job.State
		Result job.JSON
		Error  *job.Failure
	}
	_ = json.Unmarshal(post("/v1/jobs", `{"type": "random", "max_attempts": 100, "retry": {"max": "1s"}}`), &row)
	path, signals := fmt.Sprint("/v1/jobs/", row.ID), signalsFor(j.program, "own")
	for tick := 0; !row.State.Terminal(); tick++ {
		if tick > 1000 || e.failureCount.Load() > 0 {
			e.failf("the job is %s", e.send(operation{MethodOrAction: http.MethodGet, Path: path}).Body)
			return ""
		}
		select {
		case reply := <-j.interrupts:
			j.interrupt(agentName, interruption, path, reply)
		case <-time.After(1300 * time.Millisecond):
			if len(signals) > 0 { // number the signals backward, so that payloads don't depend on timing
				post(path+"/signals/"+signals[0], fmt.Sprint(len(signals)))
				signals = signals[1:]
			}
		}
		e.get("", path, &row)
	}
	if row.State != job.Completed {
		e.failf("the job is %s with the error %+v", row.State, row.Error)
	}
	return string(row.Result)
}

func (j *randomJob) interrupt(agentName, kind, path string, reply chan<- string) {
	e := j.episode
	switch kind {
	case "error":
		reply <- kind
	case doKillAgent:
		reply <- kind
		e.execute(operation{MethodOrAction: doKillAgent, Agent: agentName})
		e.startAgent(agentName)
	case "cancel":
		e.send(operation{MethodOrAction: http.MethodPost, Path: path + "/cancel", MustSucceed: true})
		reply <- kind
		e.get("", path+"?wait=1m", new(any))
		e.send(operation{MethodOrAction: http.MethodPost, Path: path + "/retry", MustSucceed: true})
	default: // the handler continues while it has no leader
		reply <- kind
		e.execute(operation{MethodOrAction: kind, Agent: agentName, Duration: time.Second})
		time.Sleep(2 * time.Second)
	}
}

// TestRandomDurableHandlers generates handlers from steps, sleeps, waits, children, loops and goroutines, and
// interrupts each at every boundary. The result must equal that of an uninterrupted job, which also
// shows that each signal was consumed once. No recorded step may run again, and no sleep may end early.
func TestRandomDurableHandlers(t *testing.T) {
	interruptions := []string{"error", doKillAgent, "cancel", doSuspend, doDisconnect}
	for seed := range uint64(testenv.NormalOrLong(2, 60)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			program := randomStatements(rand.New(rand.NewPCG(seed, 2)), testenv.NormalOrLong(1, 2))
			synctest.Test(t, func(t *testing.T) {
				e, agentName := newEpisode(t, seed), []string{mainAgent, jsonAgent}[seed%2]
				var current *randomJob
				e.addHandlers = func(a *agent.Agent) {
					agent.Handle(a, "random", func(ctx context.Context, _ *agent.Job[any]) (handlerResult, error) { return current.handle(ctx) })
				}
				run := func(interruptAt int, kind string) string {
					current = &randomJob{
						episode: e, program: program, interruptAt: interruptAt, interrupts: make(chan chan string, 1),
						recorded: map[string]bool{}, firstReached: map[string]time.Time{},
					}
					return current.execute(agentName, kind)
				}
				e.startCluster(1)
				defer e.stop()
				e.startAgent(agentName)
				want := run(0, "")
				for at, n := 1, current.boundaries; at <= n && !t.Failed(); at++ {
					kind := interruptions[(at+int(seed))%len(interruptions)]
					if got := run(at, kind); got != want {
						t.Errorf("after %q at boundary %d, the result is\n%s, want\n%s", kind, at, got, want)
					}
				}
				e.checkState()
			})
		})
	}
}

// A goroutine that is slow to reach its sleep again must still wake at its own time.
func TestSlowReplayKeepsItsWakeUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, woke := newEpisode(t, 0), make(chan struct{})
		e.addHandlers = func(a *agent.Agent) {
			agent.Handle(a, "slow", func(ctx context.Context, j *agent.Job[any]) (job.JSON, error) {
				go func() {
					if j.Attempt > 1 {
						time.Sleep(5 * time.Second)
					}
					if agent.Sleep(ctx, "reminder", 10*time.Second) == nil {
						close(woke)
					}
				}()
				return agent.WaitFor(ctx, "approval", "ok")
			})
		}
		e.startCluster(1)
		defer e.stop()
		e.startAgent(mainAgent)
		e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: `{"type": "slow"}`, MustSucceed: true})
		select {
		case <-woke:
		case <-time.After(time.Minute):
			t.Error("the sleep did not end")
		}
	})
}

// After a failure has cancelled a group of goroutines and the handler has moved on, no later attempt may
// continue the cancelled goroutines, even if it reaches them before it replays the failure.
func TestCancelledBranchesStayCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := newEpisode(t, 0)
		book := func(ctx context.Context, j *agent.Job[any]) error {
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			var wg sync.WaitGroup
			wg.Go(func() { _, err := agent.WaitFor(ctx, "payment", "paid"); cancel(err) })
			wg.Go(func() {
				_, err := agent.Step(ctx, "flight", func(ctx context.Context) (int, error) {
					if j.Attempt > 1 {
						t.Error("a cancelled step ran in a later attempt")
					}
					<-ctx.Done()
					return 0, ctx.Err()
				})
				cancel(err)
			})
			time.Sleep(100 * time.Millisecond)
			_, err := agent.Step(ctx, "hotel", func(context.Context) (int, error) { return 0, agent.Permanent(errPlanned) })
			cancel(err)
			wg.Wait()
			return context.Cause(ctx)
		}
		e.addHandlers = func(a *agent.Agent) {
			agent.Handle(a, "trip", func(ctx context.Context, j *agent.Job[any]) (job.JSON, error) {
				if failure, _ := errors.AsType[*agent.StepError](book(ctx, j)); failure == nil || failure.Step != "hotel" {
					t.Errorf("attempt %d got the failure %v, want the hotel's", j.Attempt, failure)
				}
				return agent.WaitFor(ctx, "fallback payment", "paid")
			})
		}
		e.startCluster(1)
		defer e.stop()
		e.startAgent(mainAgent)
		e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs", Body: `{"type": "trip"}`, MustSucceed: true})
		time.Sleep(time.Minute)
		e.send(operation{MethodOrAction: http.MethodPost, Path: "/v1/jobs/1/signals/paid", Body: "42", MustSucceed: true})
		var row struct{ Result int }
		if e.get("", "/v1/jobs/1?wait=1m", &row); row.Result != 42 {
			t.Errorf("the job's result is %d, want the signal's payload", row.Result)
		}
	})
}
