package replaytest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// A trial is one run of a program, on a node or in a test helper. It is safe for concurrent use.
type trial struct {
	// client is nil for a test helper.
	client  *client.Client
	program *program
	want    *prediction
	// replayPercent is the share of boundaries at which the handler is replayed.
	replayPercent int
	// called and recorded have a gate for each statement's name.
	called, recorded gates
	// readyForKill is called once all the functions that the kill must interrupt are running.
	readyForKill func()
	isCancelled  atomic.Bool
	ledger       ledger

	mu          sync.Mutex
	rand        *rand.Rand
	jobs        []job.ID
	reports     []report
	killedCalls int
	problems    []string
	messages    []string
	stuck       *time.Timer // ends the trial
}

func newTrial(c *client.Client, p *program, seed uint64, replayPercent int) *trial {
	return &trial{
		client: c, program: p, want: predict(p), replayPercent: replayPercent,
		rand: rand.New(rand.NewPCG(seed, 1)),
	}
}

// run submits the program, and returns the ways in which it differed from the prediction.
func (tr *trial) run(ctx context.Context) []string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	tr.mu.Lock()
	tr.stuck = time.AfterFunc(*programTimeout, cancel)
	tr.mu.Unlock()
	defer tr.stuck.Stop()
	j, err := tr.client.Submit(ctx, api.Submission{
		Type: jobType, Payload: tr.program, MaxAttempts: rootAttempts, Retry: api.RetryPolicy{Initial: 5 * time.Millisecond},
	})
	if err == nil {
		j, err = tr.await(ctx, j.ID)
	}
	if err == nil {
		err = tr.awaitChildren(ctx)
	}

	if err != nil {
		return append(tr.compare(nil), fmt.Sprint("the job or a child did not finish: ", err))
	}
	return tr.compare(outcomeOf(j))
}

// An outcome describes a job that has finished.
type outcome struct {
	State  job.State    `json:"state"`
	Result job.JSON     `json:"result,omitempty"`
	Error  *job.Failure `json:"error,omitempty"`
	ending
}

func outcomeOf(j *job.Job) *outcome {
	sagas := cmp.Or(j.Steps.SagaState().Outcome, new(job.SagaOutcome))
	return &outcome{State: j.State, Result: j.Result, Error: j.Error, ending: ending{sagas.Undone, sagas.Standing, sagas.Unknown}}
}

// compare returns the ways in which the effects, and the finished job unless it is nil, differ from the prediction.
func (tr *trial) compare(j *outcome) []string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	want := tr.want
	problems := slices.Concat(tr.problems, want.compareEffects(tr.reports), checkKeys(tr.reports))
	if j == nil {
		return problems
	}

	if !want.matches(j) {
		problems = append(problems, fmt.Sprintf("the job is %s with result %s and error %s, want %s with %q and %+v",
			j.State, j.Result, encodeJSON(j.Error), want.state, want.result, want.failure))
	}
	if !want.matchesEnding(j.ending) {
		problems = append(problems, fmt.Sprintf("the ending is %s, want %s", encodeJSON(j.ending), encodeJSON(want.ending)))
	}
	return append(problems, tr.ledger.audit(tr.program.ID, want.blocks, j.State, j.ending)...)
}

// await waits for a job. Its error shows the steps on which a stuck job is blocked.
func (tr *trial) await(ctx context.Context, id job.ID) (*job.Job, error) {
	j, err := tr.client.Wait(ctx, id)
	if err != nil {
		if stuck, getErr := tr.client.Jobs.Get(context.WithoutCancel(ctx), id); getErr == nil {
			return nil, fmt.Errorf("%w; job %d is %s with the steps %s", err, id, stuck.State, encodeJSON(stuck.Steps))
		}
	}
	return j, err
}

// awaitChildren checks that the losers of races and the children of cancelled steps do not run forever.
func (tr *trial) awaitChildren(ctx context.Context) error {
	tr.mu.Lock()
	jobs := slices.Clone(tr.jobs)
	tr.mu.Unlock()
	for _, id := range jobs {
		_, err := tr.await(ctx, id)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Kind() == job.NotFound {
			continue // continue-as-new has deleted the child
		}
		if err != nil {
			return fmt.Errorf("job %d: %w", id, err)
		}
	}
	return nil
}

func (tr *trial) shouldReplay() bool {
	// Unless it cleans up, a handler that asks for a replay after a cancellation reports that it cannot finish its block.
	// Children never clean up.
	if tr.isCancelled.Load() && (!tr.program.AllowCleanup || tr.want.cancelsRunningChild) {
		return false
	}

	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.rand.IntN(100) < tr.replayPercent
}

// log adds a line to the transcript, which is bounded because a broken handler may never finish.
func (tr *trial) log(prefix string, message any) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if *showMessages && len(tr.messages) < 5000 {
		tr.messages = append(tr.messages, fmt.Sprintf("%s %.300s", prefix, encodeJSON(message)))
	}
}

func (tr *trial) transcript() string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return strings.Join(tr.messages, "\n")
}

// compareEffects ignores the order of concurrent effects, because each effect's trace shows what preceded it.
func (p *prediction) compareEffects(got []report) (problems []string) {
	missing := slices.Clone(p.effects)
	for _, r := range got {
		if i := slices.Index(missing, r.effect); i >= 0 {
			missing = slices.Delete(missing, i, i+1)
		} else {
			problems = append(problems, "unexpected effect "+encodeJSON(r.effect))
		}
	}
	if len(missing) > 0 {
		problems = append(problems, fmt.Sprintf("%d effects are missing, starting with %s", len(missing), encodeJSON(missing[0])))
	}

	isInOrder := slices.EqualFunc(got, p.effects, func(r report, e effect) bool { return r.effect == e })
	if len(problems) == 0 && !isInOrder && !p.isConcurrent {
		problems = append(problems, "the effects are out of order: "+encodeJSON(got))
	}
	return problems
}

// checkKeys checks that two calls have the same idempotency key exactly if they belong to the same step.
func checkKeys(reports []report) []string {
	for i, a := range reports {
		for _, b := range reports[:i] {
			if (a.Key == b.Key) != (a.stepID == b.stepID) {
				return []string{fmt.Sprintf("%v has the key %q, and %v has %q", a.stepID, a.Key, b.stepID, b.Key)}
			}
		}
	}
	return nil
}

func (p *prediction) matchesEnding(e ending) bool {
	isSameSet := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	isInOrder := p.hasConcurrentSagaSteps || p.hasJointRollback || slices.Equal(e.Undone, p.ending.Undone)
	return isInOrder && isSameSet(e.Undone, p.ending.Undone) && isSameSet(e.Standing, p.ending.Standing) && isSameSet(e.Unknown, p.ending.Unknown)
}

func (p *prediction) matches(j *outcome) bool {
	switch {
	case p.state == job.Cancelled:
		return j.State == job.Cancelled
	case p.state == job.Completed:
		return j.State == job.Completed && string(j.Result) == encodeJSON(p.result)
	case !j.State.DeadLetter():
		return false
	case p.failure.kind != "":
		return j.Error.Kind == p.failure.kind
	case j.Error.Kind == job.SagaUndecidedKind:
		return false
	case p.failure.step == anyStep:
		return j.Error.Step != "" && j.Error.Kind != "diverged"
	case p.failure.step != "":
		return j.Error.Step == p.failure.step && j.Error.Kind != "diverged"
	}
	message, _, _ := strings.Cut(j.Error.Message, "; ") // the rest names the steps of its sagas
	return message == p.failure.description
}

func encodeJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
