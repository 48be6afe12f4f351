package referencetest_test

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow/referencetest"
	"github.com/orrery-io/orrery/server/workflowtest"
)

var (
	firstSeed    = flag.Uint64("seed", 0, "seed of the first program")
	programCount = flag.Uint64("programs", testenv.NormalOrLong[uint64](120, 100_000), "number of programs")
	maxReports   = flag.Int64("reports", 1, "number of disagreements after which to stop")
	strict       = flag.Bool("strict", false, "report the programs that would be discarded")
	// Among 100,000 programs, a few have a legal order that is too rare for searchTries.
	longSearchTries = flag.Int("tries", testenv.NormalOrLong(0, 300_000), "number of orders to try before reporting a disagreement")
)

const (
	// searchTries is how many orders of simultaneous events the test tries in order to reproduce
	// the engine's trace.
	searchTries = 5000
	// shrinkTries replaces searchTries while a program is being shrunk. It is lower because the
	// search runs again for every simplification.
	shrinkTries = 300
)

// TestEngineAgreesWithReference runs random programs on the engine and on the interpreter. Both
// must start the same jobs, calls and compensations and emit the same events, with the same
// payloads and at the same times. They must end the run at the same time with the same result.
func TestEngineAgreesWithReference(t *testing.T) {
	if testing.Short() {
		*programCount = 20
	}
	var next, agreed, discarded, events atomic.Uint64
	var reports atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for reports.Load() < *maxReports {
				// Generate one extra program for each program that was discarded because its
				// verdict was Undecided.
				n := next.Add(1) - 1
				if n >= *programCount+discarded.Load() {
					next.Add(^uint64(0))
					return
				}
				p := referencetest.Generate(*firstSeed + n)
				got, err := runOnEngine(p)
				if err != nil {
					reports.Add(1)
					t.Errorf("seed %d: %v\n%s", p.Seed, err, p)
					continue
				}
				verdict, _ := referencetest.CheckTrace(p, got, searchTries)
				if verdict == referencetest.Illegal && *longSearchTries > searchTries {
					verdict, _ = referencetest.CheckTrace(p, got, *longSearchTries)
				}
				switch {
				case verdict == referencetest.Legal:
					agreed.Add(1)
					events.Add(uint64(len(got)))
				case verdict == referencetest.Undecided && !*strict:
					discarded.Add(1)
				default:
					reports.Add(1)
					t.Error(describeDisagreement(p))
				}
			}
		})
	}
	workers.Wait()
	t.Logf("%d programs with %d events agreed, and %d were discarded", agreed.Load(), events.Load(), discarded.Load())
	if discarded.Load() > *programCount/500 {
		t.Errorf("more than 0.2%% of the programs were discarded; inspect them with -strict")
	}
}

// In these programs, a rollout's gate fails or is stopped after the rollback of one of its targets has failed.
func TestFailedGateDoesNotHideFailedRollback(t *testing.T) {
	for _, seed := range []uint64{60239, 86087, 94258} {
		p := referencetest.Generate(seed)
		got, err := runOnEngine(p)
		if verdict, want := referencetest.CheckTrace(p, got, searchTries); err != nil || verdict != referencetest.Legal {
			t.Errorf("seed %d: %v\nengine:\n%sinterpreter:\n%s", seed, err, got, want)
		}
	}
}

// describeDisagreement describes a program on which the engine and the reference model disagree. It
// shrinks the program first, and includes the trace from each side.
func describeDisagreement(p *referencetest.Program) string {
	referencetest.Shrink(p, func() bool {
		got, err := runOnEngine(p)
		if err != nil {
			return false
		}
		verdict, _ := referencetest.CheckTrace(p, got, shrinkTries)
		return verdict == referencetest.Illegal || *strict && verdict == referencetest.Undecided
	})
	got, _ := runOnEngine(p)
	_, want := referencetest.CheckTrace(p, got, searchTries)
	return fmt.Sprintf("the engine and the interpreter disagree; reproduce with -seed %d -programs 1\n%sengine:\n%sinterpreter:\n%s", p.Seed, p, got, want)
}

// engineRun is one run of a program in the simulator.
type engineRun struct {
	*workflowtest.Simulator
	definition *workflowtest.Definition
	id         job.ID
	trace      referencetest.Trace
	// runs holds the IDs of the top-level run and its descendants. endedJobs holds the IDs of the
	// jobs whose results have arrived.
	runs, endedJobs map[job.ID]bool
}

func (r *engineRun) record(text string) { r.trace.Add(int64(r.Now()-workflowtest.StartTime), text) }

// runOnEngine returns the engine's trace, or an error if the engine rejects a definition.
func runOnEngine(p *referencetest.Program) (referencetest.Trace, error) {
	r := &engineRun{Simulator: &workflowtest.Simulator{Workflows: make(map[string]*workflowtest.Definition)}, runs: map[job.ID]bool{}, endedJobs: map[job.ID]bool{}}
	for _, w := range p.Workflow.WithDescendants() {
		d, problems := workflowtest.Parse([]byte(w.YAML()), workflowtest.Options{})
		if d == nil {
			return nil, fmt.Errorf("workflow %s is invalid: %+v", w.Name, problems)
		}
		r.Workflows[w.Name], r.definition = d, d
	}
	r.Agents = func(string) []string { return referencetest.Agents }
	random := rand.New(rand.NewPCG(p.Seed, 2))
	r.LoseTransition = func() bool { return random.IntN(8) == 0 }
	r.DuplicateMessage = func() bool { return random.IntN(8) == 0 }
	performed := make(map[string]int)
	r.Execute = func(w workflowtest.Work) workflowtest.Outcome {
		payload := referencetest.CanonicalJSON(w.Payload)
		r.record(payload)
		performed[payload]++
		return simulatedOutcome(p.SimulateOutcome(payload, performed[payload]))
	}
	r.OnTransition = func(_ *workflowtest.Definition, before, after *workflowtest.StoredRun, t *workflowtest.Transition) {
		r.recordLateWork(before, t)
		for _, e := range t.Events {
			r.record(referencetest.EmitEvent(e.Type, referencetest.CanonicalJSON(e.Data)))
		}
		if t.RunEnded && after.ID == r.id {
			r.record(referencetest.RunEnded(after.State.String(), cmp.Or(after.Error, &job.RunError{}).Kind, referencetest.CanonicalJSON(after.Output)))
		}
	}
	r.id = r.Start(r.definition, input(referencetest.InitialInput))
	for _, c := range p.Commands {
		r.ScheduleAt(workflowtest.StartTime.Add(job.Duration(c.At)), func() { r.send(c) })
	}
	if limit := 200_000; r.RunEvents(limit) == limit {
		r.record("the engine is in an endless loop")
	}
	r.recordUnfinishedWork()
	return r.trace.Sorted(), nil
}

// recordLateWork records the jobs and child runs that outlive the top-level run. The interpreter
// never produces such events, so each of them is a disagreement.
func (r *engineRun) recordLateWork(before *workflowtest.StoredRun, t *workflowtest.Transition) {
	r.runs[before.ID] = true
	top := r.StoredRun(r.id)
	late := top.State.Ended() && top.FinishedAt < r.Now()
	if late && !before.State.Ended() {
		r.record(fmt.Sprintf("a run of %s is active after the top-level run has ended", before.Workflow))
	}
	for i := range t.ConsumedMessageCount {
		if m := &before.Inbox[i]; m.Job != 0 && !r.endedJobs[m.Job] {
			if r.endedJobs[m.Job] = true; late {
				r.record(fmt.Sprintf("the job of step %s ends after the top-level run", m.Step))
			}
		}
	}
}

// recordUnfinishedWork records the runs and steps that have not reached a final state.
func (r *engineRun) recordUnfinishedWork() {
	for id := range r.runs {
		run := r.StoredRun(id)
		if !run.State.Ended() {
			r.record(fmt.Sprintf("a run of %s is still %s", run.Workflow, run.State))
		}
		for i := range run.Steps {
			if s := &run.Steps[i]; !s.State.Ended() || s.Loop != nil && s.Loop.Running > 0 {
				r.record(fmt.Sprintf("step %s or one of its items is unfinished", s.ID))
			}
		}
	}
}

func simulatedOutcome(o referencetest.Outcome) workflowtest.Outcome {
	out := workflowtest.Outcome{Duration: job.Duration(o.Duration), Output: quoted(o.Output)}
	if e := o.Error; e != nil {
		out.Fail, out.Kind, out.ExitCode, out.HTTPStatus = "simulated", e.Kind, e.ExitCode, e.HTTPStatus
	}
	return out
}

func quoted(s string) job.JSON { return job.JSON(strconv.Quote(s)) }

func input(p string) job.JSON { return fmt.Appendf(nil, `{"p":%q}`, p) }

// send delivers a command if the API would accept it.
func (r *engineRun) send(c referencetest.Command) {
	if c.Kind == "event" {
		event, _ := json.Marshal(job.Event{ // an event can always be encoded
			Time: r.Now(), Type: job.EventType(c.Name), Data: quoted(c.Value),
			Subject: job.Subject{Kind: job.KindCustom, Namespace: job.DefaultNamespace, Name: c.Subject},
		})
		r.PublishEvent(event)
		return
	}
	run := r.StoredRun(r.id)
	if run.State.Ended() != (c.Kind == "retry") {
		return
	}
	m := map[string]workflowtest.Message{
		"signal":    {Kind: workflowtest.MessageSignal, Name: c.Name, Payload: quoted(c.Value)},
		"approve":   {Kind: workflowtest.MessageVote, Step: c.Name, By: c.Value, Approve: true},
		"reject":    {Kind: workflowtest.MessageVote, Step: c.Name, By: c.Value},
		"pause":     {Kind: workflowtest.MessagePause},
		"resume":    {Kind: workflowtest.MessageResume},
		"cancel":    {Kind: workflowtest.MessageCancel},
		"terminate": {Kind: workflowtest.MessageCancel, Terminate: true},
		"retry":     {Kind: workflowtest.MessageRetry, Step: c.Name},
	}[c.Kind]
	uncovered := run.State == job.RunCompleted && r.definition.IsRollout() // see the package comment
	if c.Kind == "retry" && (uncovered || r.definition.CheckRetry(run, &m) != nil) {
		r.record(referencetest.RetryRejected)
		return
	}
	r.Send(r.id, m)
}
