package replaytest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// A handler interprets a program with the Go SDK. Like careless application code, it treats
// agent.ErrSuspended as any other error.
type handler struct {
	job   *agent.Job[program]
	trial *trial
	// cancel cancels the submitted job in a test helper.
	cancel func()
}

func (h handler) run(ctx context.Context) (string, error) {
	p := h.job.Args
	if p.AllowCleanup {
		if err := agent.AllowCleanup(ctx, time.Hour); err != nil {
			return "", err
		}
	}
	var t trace
	if err := h.block(ctx, p.Body, "", &t); err != nil {
		return "", err
	}
	if p.Next != nil {
		return "", h.job.ContinueAsNew(ctx, *p.Next)
	}
	return t.String(), nil
}

func (h handler) block(ctx context.Context, block []statement, suffix string, t *trace) error {
	for i := range block {
		if err := h.execute(ctx, &block[i], suffix, t); err != nil {
			return err
		}
	}
	return nil
}

func (h handler) execute(ctx context.Context, s *statement, suffix string, t *trace) error {
	switch s.Op {
	case opThrow:
		return newError(s.Name, s.Permanent)
	case opPause:
		time.Sleep(s.duration())
		return nil
	case opTry:
		return h.try(ctx, s, suffix, t)
	case opSaga:
		return agent.Saga(ctx, s.Name+suffix, func(ctx context.Context) error { return h.block(ctx, s.Body, suffix, t) })
	case opLoop:
		for i := range s.Count {
			if err := h.block(ctx, s.Body, fmt.Sprint(suffix, ".", i), t); err != nil {
				return err
			}
		}
		return nil
	case opAll, opGather:
		return h.all(ctx, s, suffix, t)
	default:
	}
	value, err := h.step(ctx, s, s.Name+suffix, t.String())
	if err == nil {
		t.add(value)
	}
	return err
}

func (h handler) try(ctx context.Context, s *statement, suffix string, t *trace) (err error) {
	defer func() { err = cmp.Or(h.block(agent.Shield(ctx), s.Finally, suffix, t), err) }()
	caught := h.block(ctx, s.Body, suffix, t)
	if caught == nil {
		return nil
	}
	t.add("caught:" + describe(caught))
	if err := h.block(ctx, s.Catch, suffix, t); err != nil {
		return err
	}
	switch s.OnError {
	case "rethrow":
		return caught
	case "reword":
		return newError(s.Name, true)
	}
	return nil
}

func (h handler) all(ctx context.Context, s *statement, suffix string, t *trace) error {
	traces := make([]trace, len(s.Body))
	errs := make([]error, len(s.Body))
	var wg sync.WaitGroup
	for i := range s.Body {
		wg.Go(func() { errs[i] = h.execute(ctx, &s.Body[i], suffix, &traces[i]) })
	}
	wg.Wait()
	if s.Op == opGather {
		t.add(fmt.Sprint("done:", len(slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err != nil }))))
		// Go withholds no failure, so the handler itself prefers the cancellation.
		if i := slices.IndexFunc(errs, func(err error) bool { return errors.Is(err, agent.ErrCancelled) }); i >= 0 {
			return errs[i]
		}
	}
	if err := cmp.Or(errs...); err != nil {
		return err
	}
	t.add(slices.Concat(traces...)...)
	return nil
}

func (h handler) step(ctx context.Context, s *statement, name, seen string) (string, error) {
	switch s.Op {
	case opSleep:
		return "slept", agent.Sleep(ctx, name, s.duration())
	case opWait:
		if s.Millis == 0 {
			return decodeSignal(agent.WaitFor(ctx, name, s.Signal))
		}
		return decodeSignal(agent.WaitForTimeout(ctx, name, s.Signal, s.duration()))
	case opInvoke:
		return agent.Invoke(ctx, name, h.child(s, name), agent.ForChildren(effectOptions(h, s, name, identity)...))
	case opMap:
		return h.invokeAll(ctx, s, name)
	case opRace:
		return h.race(ctx, s, name)
	default:
	}
	options := effectOptions(h, s, name, identity)
	if s.MaxAttempts > 0 {
		options = append(options, agent.MaxAttempts(s.MaxAttempts), agent.Retry(api.RetryPolicy{Initial: s.duration()}))
	}
	if s.TimeoutMillis > 0 {
		options = append(options, agent.Timeout(time.Duration(s.TimeoutMillis)*time.Millisecond))
	}
	return agent.Step(ctx, name, func(call context.Context) (string, error) {
		e := effect{stepID{h.job.Args.ID, name}, agent.StepAttempt(call), seen}
		return h.endCall(call, s, h.trial.perform(ctx, report{e, h.job.ID, agent.StepKey(call)}))
	}, options...)
}

func (h handler) endCall(ctx context.Context, s *statement, r response) (string, error) {
	if r.Cancel {
		h.cancel()
	}
	if r.Fault == faultHang || r.Fault != "" && s.TimeoutMillis > 0 {
		<-ctx.Done()
	}

	switch r.Fault {
	case "", faultLate:
		return r.Value, nil
	case faultSnooze:
		return "", agent.Snooze(time.Second)
	default:
		return "", newError("unavailable", r.Fault == faultPermanent)
	}
}

func (h handler) invokeAll(ctx context.Context, s *statement, name string) (string, error) {
	var children []task.Child[string]
	for i := range s.Body {
		children = append(children, h.child(&s.Body[i], name+"/"+s.Body[i].Name))
	}
	join := func(results []string) string { return strings.Join(results, "+") }
	results, err := agent.Map(ctx, name, children, agent.ForChildren(effectOptions(h, s, name, join)...))
	return join(results), err
}

// effectOptions returns the options that concern a step's saga block.
func effectOptions[T any](h handler, s *statement, name string, describe func(T) string) (options []agent.RetryOption) {
	if s.Undo != nil {
		options = append(options, agent.Compensate(func(result T) task.Child[string] {
			return childJob(undoID(h.job.Args.ID, name, describe(result)), s.Undo, 1)
		}))
	}
	if s.Always {
		options = append(options, agent.Always())
	}
	if s.NoEffect {
		options = append(options, agent.NoEffect())
	}
	return options
}

func identity(result string) string { return result }

func (h handler) race(ctx context.Context, s *statement, name string) (string, error) {
	value := "slept"
	branches := agent.Branches{}
	for i := range s.Body {
		switch b := &s.Body[i]; b.Op {
		case opSleep:
			branches[b.Name] = agent.Timer(b.duration())
		case opWait:
			branches[b.Name] = agent.Signal(b.Signal, &value)
		default:
			branches[b.Name] = agent.Child(h.child(b, name), &value)
		}
	}
	key, err := agent.Race(ctx, name, branches)
	return key + "=" + value, err
}

func (h handler) child(s *statement, name string) task.Child[string] {
	return childJob(h.job.Args.ID+"/"+name, s.Child, cmp.Or(s.MaxAttempts, 1))
}

func childJob(id string, p *program, maxAttempts int) task.Child[string] {
	definition := task.Definition[program, string]{Type: jobType, MaxAttempts: maxAttempts, Retry: api.RetryPolicy{Initial: 5 * time.Millisecond}}
	return definition.With(program{ID: id, Body: p.Body})
}

func (s *statement) duration() time.Duration { return time.Duration(s.Millis) * time.Millisecond }

func newError(message string, permanent bool) error {
	if permanent {
		return agent.Permanent(errors.New(message))
	}
	return errors.New(message)
}

func describe(err error) string {
	if e, ok := errors.AsType[*agent.StepError](err); ok {
		if e.Failure.Kind == "timeout" {
			return e.Step + ":timeout"
		}
		return e.Step
	}
	if e, ok := errors.AsType[*agent.ChildError](err); ok {
		return e.Step
	}
	switch {
	case errors.Is(err, agent.ErrNoSignal):
		return "timeout"
	case errors.Is(err, agent.ErrCancelled):
		return "cancelled"
	}
	return err.Error()
}

func decodeSignal(payload job.JSON, err error) (string, error) {
	var value string
	if err == nil {
		err = json.Unmarshal(payload, &value)
	}
	return value, err
}
