package replaytest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// A trial is one run of a program on a node. It acts as the systems that the program's steps call, and
// as the clients that signal and cancel its jobs. It is safe for concurrent use.
type trial struct {
	client  *client.Client
	program *program
	want    *prediction
	// replayPercent is the share of boundaries at which the handler is replayed.
	replayPercent int
	// called and recorded have a gate for each statement's name.
	called, recorded gates
	// readyForKill is called once all the functions that the kill must interrupt are running.
	readyForKill func()

	mu          sync.Mutex
	rand        *rand.Rand
	jobs        map[job.ID]bool
	reports     []report
	killedCalls int
	problems    []string
	messages    []string
	stuck       *time.Timer // ends the trial
}

// A report is the request that a step's function sends.
type report struct {
	effect
	Job job.ID `json:"job,string"`
	Key string `json:"key"`
}

func newTrial(c *client.Client, p *program, seed uint64, replayPercent int) *trial {
	return &trial{
		client: c, program: p, want: predict(p), replayPercent: replayPercent,
		rand: rand.New(rand.NewPCG(seed, 1)), jobs: map[job.ID]bool{},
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
	return tr.compare(j)
}

// compare returns the ways in which the effects, and the finished job unless it is nil, differ from the prediction.
func (tr *trial) compare(j *job.Job) []string {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	problems := slices.Concat(tr.problems, compareEffects(tr.reports, tr.want.effects), checkKeys(tr.reports))
	if j != nil && !tr.want.matches(j) {
		return append(problems, fmt.Sprintf("the job is %s with result %s and error %s, want %s with %q and %+v",
			j.State, j.Result, encodeJSON(j.Error), tr.want.state, tr.want.result, tr.want.failure))
	}
	return problems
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

func (tr *trial) addJob(id job.ID) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.jobs[id] = true
}

// awaitChildren checks that the losers of races and the children of cancelled steps do not run forever.
func (tr *trial) awaitChildren(ctx context.Context) error {
	tr.mu.Lock()
	jobs := maps.Clone(tr.jobs)
	tr.mu.Unlock()
	for id := range jobs {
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

// perform records a call of a step's function. It returns the function's result, or "" if it must fail.
func (tr *trial) perform(ctx context.Context, r report) string {
	tr.mu.Lock()
	isFirstCall := !slices.ContainsFunc(tr.reports, func(earlier report) bool { return earlier.stepID == r.stepID })
	tr.reports = append(tr.reports, r)
	if tr.stuck != nil && len(tr.reports) <= len(tr.want.effects) { // an endless loop is not progress
		tr.stuck.Reset(*programTimeout)
	}
	tr.mu.Unlock()

	s := tr.statement(r.stepID)
	tr.called.open(s.Name)
	if s.AfterCallOf != "" {
		tr.called.await(ctx, s.AfterCallOf)
	}
	if s.AfterOutcomeOf != "" {
		tr.recorded.await(ctx, s.AfterOutcomeOf)
		time.Sleep(20 * time.Millisecond) // lets a faulty SDK deliver that outcome
	}
	if s.Killed && isFirstCall {
		tr.awaitKill(ctx)
		return ""
	}

	if r.Attempt <= s.Failures {
		return ""
	}
	tr.send(ctx, r.Job, s.WhileRunning, r.Step)
	return fmt.Sprint(r.Step, "#", r.Attempt)
}

func (tr *trial) awaitKill(ctx context.Context) {
	tr.mu.Lock()
	tr.killedCalls++
	if tr.killedCalls == tr.want.killedCalls {
		tr.readyForKill()
	}
	tr.mu.Unlock()
	<-ctx.Done()
}

// statement returns an empty statement for a step that the prediction lacks.
func (tr *trial) statement(id stepID) *statement {
	if s := tr.want.steps[id]; s != nil {
		return s
	}
	return &statement{}
}

func (tr *trial) send(ctx context.Context, id job.ID, e event, cause string) {
	var err error
	switch {
	case tr.client == nil: // a test helper has received all events in advance
		return
	case e.Cancel:
		_, err = tr.client.Jobs.Cancel(ctx, id, cause)
	case e.Signal != "":
		_, err = tr.client.Jobs.Signal(ctx, id, e.Signal, cause)
	default:
		return
	}
	tr.log("--", e)
	if err != nil {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.problems = append(tr.problems, fmt.Sprintf("sending %+v: %v", e, err))
	}
}

func (tr *trial) shouldReplay() bool {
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

// compareEffects ignores order, because each effect's trace shows what preceded it.
func compareEffects(got []report, want []effect) (problems []string) {
	missing := slices.Clone(want)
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

func (p *prediction) matches(j *job.Job) bool {
	switch {
	case p.state == job.Cancelled:
		return j.State == job.Cancelled
	case p.state == job.Completed:
		return j.State == job.Completed && string(j.Result) == encodeJSON(p.result)
	case !j.State.DeadLetter():
		return false
	case p.failure.step == anyStep:
		return j.Error.Step != "" && j.Error.Kind != "diverged"
	case p.failure.step != "":
		return j.Error.Step == p.failure.step && j.Error.Kind != "diverged"
	}
	return j.Error.Message == p.failure.description
}

func encodeJSON(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return err.Error()
	}
	return string(b)
}
