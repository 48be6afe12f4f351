package runs

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/workflow"
)

// What the leader does itself for a run, a call or a request, is begun once its step is recorded, and is
// made at most once: when the leader dies meanwhile nobody knows what became of it, and the step is told
// that.

// acts are those under way.
type acts struct {
	mu    sync.Mutex
	going map[job.ID][]*act
	begun chan *act
	// resumed are those that are taken over from the leader before.
	resumed []*act
}

// act is one thing that the leader does.
type act struct {
	// run has only the ID and namespace, because the row can be large.
	run  *job.Run
	what workflow.Act
	// stop ends it; nil until it has begun.
	stop  context.CancelFunc
	ended bool
}

func newAct(r *job.Run, what workflow.Act) *act {
	return &act{run: &job.Run{ID: r.ID, Namespace: r.Namespace}, what: what}
}

func newActs() *acts { return &acts{going: make(map[job.ID][]*act), begun: make(chan *act, 1024)} }

// same reports whether it is the same try of the same step.
func (a *act) same(x *workflow.Act) bool { return a.what.Step == x.Step && a.what.Times == x.Times }

// begin begins what a run wants from the leader now, and ends what it wants no more.
func (t *term) begin(ctx context.Context, r *job.Run, want []workflow.Act) {
	if slices.ContainsFunc(want, func(a workflow.Act) bool { return a.Event != nil }) {
		row, err := t.Machine.WorkflowRun(ctx, r.ID)
		if err != nil || row.TransitionCount != r.TransitionCount {
			return // there is another turn, which says what is wanted now
		}
		r = row // since when it waits is known once it is recorded
	}
	t.watch.set(r, want, false)
	for _, a := range t.acts.set(r, want) {
		select {
		case t.acts.begun <- a:
		case <-ctx.Done():
		}
	}
}

// add records that something is under way.
func (s *acts) add(r *job.Run, what workflow.Act) *act {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := newAct(r, what)
	s.going[r.ID] = append(s.going[r.ID], a)
	return a
}

// set returns what is to be begun.
func (s *acts) set(r *job.Run, want []workflow.Act) (fresh []*act) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := s.going[r.ID]
	if len(old) == 0 && len(want) == 0 {
		return nil
	}
	var next []*act
	for i := range want {
		if want[i].Event != nil {
			continue
		}
		found := false
		for _, a := range old {
			if a.same(&want[i]) {
				next, found = append(next, a), true
			}
		}
		if !found {
			a := newAct(r, want[i])
			next, fresh = append(next, a), append(fresh, a)
		}
	}
	for _, a := range old {
		still := false
		for _, b := range next {
			still = still || a == b
		}
		if a.ended = a.ended || !still; a.ended && a.stop != nil {
			a.stop()
		}
	}
	if s.going[r.ID] = next; len(next) == 0 {
		delete(s.going, r.ID)
	}
	return fresh
}

// tooManyActs is the error message of a step that can neither start nor wait.
const tooManyActs = "the leader has no memory for more call and notify steps: %d are in flight and %d are waiting; start fewer at a time, or raise --memory"

// ActBytes is the memory that a step in flight needs: a goroutine and a small payload.
const ActBytes = 16 << 10

// waitingBytes returns the memory that a step needs while it waits for a slot. A watch of agents
// counts as nothing, because it shares its data with the run and must not fail.
func (a *act) waitingBytes() int {
	const overhead = 512
	if a.what.Targets != nil {
		return 0
	}
	return overhead + payloadSize(&a.what)
}

// act executes the steps that have started, each in its own goroutine. Beyond Config.MaxActs they
// wait in order. A step fails if the waiting ones use as much memory as those in flight.
func (t *term) act(ctx context.Context, _ uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, t.MaxActs)
	start := func(a *act) { // the caller has taken a slot
		ctx, stop := context.WithCancel(ctx)
		t.acts.mu.Lock()
		a.stop = stop
		if a.ended {
			stop()
		}
		t.acts.mu.Unlock()
		wg.Go(func() {
			defer func() { <-slots }()
			defer stop()
			t.do(ctx, a)
		})
	}
	waiting := t.acts.resumed
	t.acts.resumed = nil
	waitingBytes := 0
	var failures []command.Item
	for {
		if len(failures) > 0 && (len(t.acts.begun) == 0 || len(failures) == cap(t.acts.begun)) {
			t.proposeResults(ctx, failures...)
			failures = nil
		}
		var free chan<- struct{}
		if len(waiting) > 0 {
			free = slots
		}
		select {
		case <-ctx.Done():
			return nil
		case free <- struct{}{}:
			waitingBytes -= waiting[0].waitingBytes()
			start(waiting[0])
			waiting[0], waiting = nil, waiting[1:]
		case a := <-t.acts.begun:
			if size := a.waitingBytes(); size == 0 || waitingBytes < t.MaxActs*ActBytes {
				waiting, waitingBytes = append(waiting, a), waitingBytes+size
				continue
			}
			why := &job.RunError{Kind: "memory_full", Message: fmt.Sprintf(tooManyActs, len(slots), len(waiting))}
			failures = append(failures, a.result(nil, why))
		}
	}
}

// freePayloadBytes is the size up to which a payload does not count toward Config.Payloads, so that
// large payloads cannot make ordinary steps fail.
const freePayloadBytes = 4 << 10

// payloadSize returns the size of what a call or request sends, in bytes.
func payloadSize(a *workflow.Act) (n int) {
	switch {
	case a.Call != nil:
		n = len(a.Call.Payload) + len(a.Call.Agents)
	case a.Notify != nil:
		n = len(a.Notify.Body) + len(a.Notify.URL)
		for _, h := range a.Notify.Headers {
			n += len(h.Key) + len(h.Value)
		}
	}
	return n
}

// do does one thing, and tells the run how it ended.
func (t *term) do(ctx context.Context, a *act) {
	var output job.JSON
	failed := &job.RunError{Kind: "unsupported", Message: "this node can't do that"}
	size := int64(max(payloadSize(&a.what)-freePayloadBytes, 0))
	fits := t.Payloads.Acquire(size)
	if fits {
		defer t.Payloads.Release(size)
	}
	switch {
	case a.what.Failed != nil:
		failed = a.what.Failed
	case !fits:
		failed = &job.RunError{
			Kind:    "memory_full",
			Message: "the payloads of call and notify steps in flight have reached the leader's limit; retry the step, send less data, or raise --memory",
		}
	case a.what.Targets != nil:
		t.watchTargets(ctx, a)
		return
	case a.what.Call != nil && t.Call != nil:
		output, failed = t.Call(ctx, a.run.Namespace, a.what.Call)
	case a.what.Notify != nil && t.Notify != nil:
		output, failed = t.Notify(ctx, a.what.Notify)
	}
	if ctx.Err() != nil {
		return // nobody wants to know, or it is the next leader who says so
	}
	if len(output) > job.MaxOutput {
		output, failed = nil, workflow.TooLarge(a.what.Step)
	}
	t.proposeResults(ctx, a.result(output, failed))
}

// result returns the command that records the result of the step. The error can quote a remote
// server, so it is shortened before it enters the log.
func (a *act) result(output job.JSON, failed *job.RunError) command.Item {
	m := job.RunMessage{Kind: job.RunStepEnded, Step: a.what.Step, StartCount: a.what.Times, State: job.StepCompleted, Payload: output}
	if failed != nil {
		failed.Step = a.what.Step
		m.State, m.Payload, m.Error = job.StepFailed, nil, workflow.ClipError(failed)
	}
	return command.Item{Namespace: a.run.Namespace, Command: &command.TellRun{Run: a.run.ID, Message: m}}
}

// proposeResults records the results of steps that the leader executed.
func (t *term) proposeResults(ctx context.Context, results ...command.Item) {
	if _, err := t.Propose(ctx, results...); err != nil && ctx.Err() == nil {
		t.log.ErrorContext(ctx, "failed to record the results of call and notify steps", obs.Count(len(results)), obs.Err(err))
	}
}

// resume takes over the steps that the previous leader was executing. Event waits continue, and calls
// and requests fail with an unknown outcome. A run whose definition is permanently unreadable is
// aborted, because nothing else would end those steps.
func (t *term) resume(ctx context.Context) error {
	ids, err := t.Machine.ActingRuns(ctx)
	if err != nil {
		return err
	}
	for _, id := range ids {
		r, err := t.Machine.WorkflowRun(ctx, id)
		if err != nil {
			if unlessDeleted(err) == nil {
				continue
			}
			return err
		}
		d, err := t.Definitions.OfRun(ctx, r)
		if permanent(err) {
			var x *turn
			if x, err = t.abort(ctx, r, err); err == nil {
				if !t.commit(ctx, t.shardOf(id), []*turn{x}) {
					return fmt.Errorf("aborting run %d: the outcome is unknown", id)
				}
				continue
			}
		}
		if err != nil {
			t.log.ErrorContext(ctx, "run not taken over", obs.RunID(r.ID), obs.Err(err))
			continue
		}
		want := d.Acts(r, &world{term: t, ctx: ctx, run: r, now: t.wall()})
		t.watch.set(r, want, true)
		var unknown []command.Item
		for i := range want {
			switch {
			case want[i].Targets != nil:
				t.acts.resumed = append(t.acts.resumed, t.acts.add(r, want[i]))
			case want[i].Event == nil:
				unknown = append(unknown, newAct(r, want[i]).result(nil, &job.RunError{
					Kind: "unknown", Message: "the leader that did it has gone, and nobody knows whether it was done",
				}))
			}
		}
		if len(unknown) > 0 {
			t.proposeResults(ctx, unknown...)
		}
	}
	return nil
}
