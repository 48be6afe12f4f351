package replaytest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

// A sagaCase is an entry of testdata/saga-cases.json. Every SDK runs each one in its test helper, and on a node
// unless it has a ResumedProgram.
type sagaCase struct {
	sagaScript
	Name string `json:"name"`
	// CancelAfter cancels the job once it is suspended after this many effects.
	CancelAfter int  `json:"cancel_after"`
	CodeChanged bool `json:"code_changed"`

	// Error is the error kind of a failed job. Effects lists the functions that have done their work, in order.
	State   string   `json:"state"`
	Error   string   `json:"error"`
	Effects []string `json:"effects"`
}

// A sagaScript is the payload of a case's job, and of its children and compensations.
type sagaScript struct {
	Program []sagaStatement `json:"program"`
	// ResumedProgram replaces Program after the first attempt.
	ResumedProgram []sagaStatement `json:"resumed_program,omitempty"`
	Result         string          `json:"result,omitempty"`
}

type sagaStatement struct {
	// Step calls a function that takes Millis, has the effect Effect or else its name, and returns its name. Does is
	// "fail" for a permanent error, "fail_once" for a transient one, "lose_response" for an ordinary error after the
	// effect of its only attempt, or "hang" to exceed the step's timeout.
	Step   string `json:"step,omitempty"`
	Effect string `json:"effect,omitempty"`
	Does   string `json:"does,omitempty"`
	Millis int    `json:"ms,omitempty"`
	// Invoke runs Body in a child, and Map in two. Each child returns the step's name.
	Invoke string          `json:"invoke,omitempty"`
	Map    string          `json:"map,omitempty"`
	Body   []sagaStatement `json:"body,omitempty"`
	// Undo gives a step a compensation whose effect is "undo" and the step's result. It is "works", "fails",
	// "throws" if it cannot be built, "refused" if a node rejects it, or "delayed" if it has options that the
	// cluster must ignore.
	Undo     string `json:"undo,omitempty"`
	Always   bool   `json:"always,omitempty"`
	NoEffect bool   `json:"no_effect,omitempty"`

	// Saga runs Body in a block. Sleep is a durable sleep of Millis, and Pause an ordinary one.
	Saga  string `json:"saga,omitempty"`
	Sleep string `json:"sleep,omitempty"`
	Pause int    `json:"pause,omitempty"`
	// Raise fails outside any step: "always" and permanently, or only "once", in the first attempt.
	Raise        string `json:"raise,omitempty"`
	AllowCleanup bool   `json:"allow_cleanup,omitempty"`
	// Catch is shielded. Parallel ends with the first error of a branch, in the language's usual way.
	Try      []sagaStatement   `json:"try,omitempty"`
	Catch    []sagaStatement   `json:"catch,omitempty"`
	Parallel [][]sagaStatement `json:"parallel,omitempty"`
}

const sagaCaseType = "saga_case"

var errDeclined = agent.Permanent(&agent.Error{Kind: "declined"})

// A sagaInterpreter runs scripts, and collects their effects.
type sagaInterpreter struct {
	mu      sync.Mutex
	effects []string
}

func (in *sagaInterpreter) collected() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.effects)
}

func (in *sagaInterpreter) handle(ctx context.Context, j *agent.Job[sagaScript]) (string, error) {
	statements := j.Args.Program
	if j.Attempt > 1 && j.Args.ResumedProgram != nil {
		statements = j.Args.ResumedProgram
	}
	return j.Args.Result, in.run(ctx, j.Attempt, statements)
}

func (in *sagaInterpreter) run(ctx context.Context, attempt int, statements []sagaStatement) error {
	for _, s := range statements {
		if err := in.execute(ctx, attempt, s); err != nil {
			return err
		}
	}
	return nil
}

func (in *sagaInterpreter) execute(ctx context.Context, attempt int, s sagaStatement) (err error) {
	switch {
	case s.Step != "":
		options := sagaOptions(s.Step, s, identity)
		if s.Does == "hang" {
			options = append(options, agent.Timeout(50*time.Millisecond), agent.MaxAttempts(1))
		}
		if s.Does == "lose_response" {
			options = append(options, agent.MaxAttempts(1))
		}
		_, err = agent.Step(ctx, s.Step, func(ctx context.Context) (string, error) { return s.Step, in.perform(ctx, s) }, options...)
	case s.Invoke != "":
		_, err = agent.Invoke(ctx, s.Invoke, scriptChild(s.Invoke, s.Body...), agent.ForChildren(sagaOptions(s.Invoke, s, identity)...))
	case s.Map != "":
		options := sagaOptions(s.Map, s, func(results []string) string { return strings.Join(results, "+") })
		child := scriptChild(s.Map, s.Body...)
		_, err = agent.Map(ctx, s.Map, []task.Child[string]{child, child}, agent.ForChildren(options...))
	case s.Saga != "":
		err = agent.Saga(ctx, s.Saga, func(ctx context.Context) error { return in.run(ctx, attempt, s.Body) })
	case s.Sleep != "":
		err = agent.Sleep(ctx, s.Sleep, time.Duration(s.Millis)*time.Millisecond)
	case s.Pause > 0:
		time.Sleep(time.Duration(s.Pause) * time.Millisecond)
	case s.Raise == "always":
		err = errDeclined
	case s.Raise == "once" && attempt == 1:
		err = errors.New("unavailable")
	case s.AllowCleanup:
		err = agent.AllowCleanup(ctx, time.Hour)
	case s.Try != nil:
		if in.run(ctx, attempt, s.Try) != nil {
			err = in.run(agent.Shield(ctx), attempt, s.Catch)
		}
	case s.Parallel != nil:
		group, ctx := errgroup.WithContext(ctx)
		for _, branch := range s.Parallel {
			group.Go(func() error { return in.run(ctx, attempt, branch) })
		}
		err = group.Wait()
	}
	return err
}

func (in *sagaInterpreter) perform(ctx context.Context, s sagaStatement) error {
	duration := time.Duration(s.Millis) * time.Millisecond
	if s.Does == "hang" {
		duration = time.Minute
	}
	switch {
	case !ctxutil.Sleep(ctx, duration):
		return ctx.Err()
	case s.Does == "fail":
		return errDeclined
	case s.Does == "fail_once" && agent.StepAttempt(ctx) == 1:
		return errors.New("unavailable")
	}

	in.mu.Lock()
	defer in.mu.Unlock()
	in.effects = append(in.effects, cmp.Or(s.Effect, s.Step))
	if s.Does == "lose_response" {
		return errors.New("connection reset")
	}
	return nil
}

func scriptChild(result string, statements ...sagaStatement) task.Child[string] {
	return task.Child[string]{
		Name:    sagaCaseType,
		Input:   sagaScript{Program: statements, Result: result},
		Options: &api.Submission{Type: sagaCaseType},
	}
}

func sagaOptions[T any](name string, s sagaStatement, describe func(T) string) (options []agent.RetryOption) {
	compensate := func(result T) task.Child[string] {
		undo := sagaStatement{Step: "undo " + cmp.Or(describe(result), name+" without a result")}
		if s.Undo == "throws" {
			panic("bug")
		}
		if s.Undo == "fails" {
			undo.Does = "fail"
		}
		child := scriptChild("", undo)
		if s.Undo == "refused" {
			child.Options.Queue = "not a name"
		}
		if s.Undo == "delayed" {
			child.Options.Delay = 24 * time.Hour
			child.Options.Unique = new(api.UniquePolicy)
		}
		return child
	}

	if s.Undo != "" {
		options = append(options, agent.Compensate(compensate))
	}
	if s.Always {
		options = append(options, agent.Always())
	}
	if s.NoEffect {
		options = append(options, agent.NoEffect())
	}
	return options
}

func loadSagaCases(t *testing.T) (cases []sagaCase) {
	t.Helper()
	text, err := os.ReadFile("../../testdata/saga-cases.json")
	if err == nil {
		err = json.Unmarshal(text, &cases)
	}
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

func (c sagaCase) check(t *testing.T, state, kind, message string, effects []string) {
	t.Helper()
	if state != "failed" {
		kind = ""
	}
	if state != c.State || kind != c.Error || !slices.Equal(effects, c.Effects) {
		t.Errorf("got  %s %s %q (%s)\nwant %s %s %q", state, kind, effects, message, c.State, c.Error, c.Effects)
	}
}

func TestSagaCasesInHelper(t *testing.T) {
	t.Parallel()
	for _, c := range loadSagaCases(t) {
		t.Run(c.Name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				in := new(sagaInterpreter)
				j := agenttest.Job{Type: sagaCaseType, Payload: c.sagaScript, CodeChanged: c.CodeChanged}
				if c.CancelAfter > 0 {
					j.CancelAfter = time.Hour
				}
				o := agenttest.Run(t, in.handle, j)
				failure := cmp.Or(o.Failure, new(agenttest.Failure))
				c.check(t, o.State, failure.Kind, failure.Message, in.collected())
			})
		})
	}
}

func TestCancellationLetsASagaStepFinish(t *testing.T) {
	t.Parallel()
	charge := sagaStatement{Step: "charge", Undo: "works", Millis: 120_000}
	mail := sagaStatement{Step: "mail"}
	runOnNode(t, sagaCase{
		Name:        "an earlier step",
		sagaScript:  sagaScript{Program: []sagaStatement{{Saga: "order", Body: []sagaStatement{charge, {Step: "ship"}}}, mail}},
		CancelAfter: 1,
		State:       "cancelled",
		Effects:     []string{"charge", "undo charge"},
	}, sagaCase{
		Name:        "the last step",
		sagaScript:  sagaScript{Program: []sagaStatement{{Saga: "order", Body: []sagaStatement{charge}}, mail}},
		CancelAfter: 1,
		State:       "cancelled",
		Effects:     []string{"charge", "undo charge"},
	}, sagaCase{
		Name:        "an irreversible last step",
		sagaScript:  sagaScript{Program: []sagaStatement{{Saga: "order", Body: []sagaStatement{{Step: "ship", Millis: 120_000}}}, mail}},
		CancelAfter: 1,
		State:       "cancelled",
		Effects:     []string{"ship"},
	})
}

func TestRetriedJobContinuesItsSaga(t *testing.T) {
	t.Parallel()
	body := []sagaStatement{{Step: "charge", Undo: "works"}, {Raise: "once"}, {Step: "ship"}}
	runOnNode(t, sagaCase{
		sagaScript: sagaScript{Program: []sagaStatement{{Saga: "order", Body: body}}},
		State:      "completed",
		Effects:    []string{"charge", "ship"},
	})
}

func TestRefusedCompensationLeavesASagaUndecided(t *testing.T) {
	t.Parallel()
	body := []sagaStatement{{Step: "charge", Undo: "works"}, {Step: "reserve", Undo: "refused"}, {Step: "ship"}}
	runOnNode(t, sagaCase{
		sagaScript: sagaScript{Program: []sagaStatement{{Saga: "order", Body: body}}},
		State:      "failed",
		Error:      job.SagaUndecidedKind,
		Effects:    []string{"charge", "reserve"},
	})
}

func TestSagaCasesOnNode(t *testing.T) {
	t.Parallel()
	runOnNode(t, slices.DeleteFunc(loadSagaCases(t), func(c sagaCase) bool { return c.ResumedProgram != nil })...)
}

// runOnNode runs the cases in turn. It cancels a job after a minute, if at all.
func runOnNode(t *testing.T, cases ...sagaCase) {
	t.Helper()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(1)
		cl := sim.Client()
		for _, c := range cases {
			in := new(sagaInterpreter)
			worker := sim.StartAgent(agent.Config{Slots: 4}, func(a *agent.Agent) { agent.Handle(a, sagaCaseType, in.handle) })
			j, err := cl.Submit(t.Context(), api.Submission{Type: sagaCaseType, Payload: c.sagaScript})
			if err == nil && c.CancelAfter > 0 {
				time.Sleep(time.Minute)
				_, err = cl.Jobs.Cancel(t.Context(), j.ID, "")
			}
			if err != nil {
				t.Fatal(err)
			}
			ended, err := cl.Wait(t.Context(), j.ID)
			if err = errors.Join(err, worker.Stop()); err != nil {
				t.Fatal(err)
			}

			failure := cmp.Or(ended.Error, new(job.Failure))
			c.check(t, fmt.Sprint(ended.State), failure.Kind, c.Name+": "+failure.Message, in.collected())
		}
	})
}
