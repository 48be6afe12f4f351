package runs

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/internal/workflow"
)

// harness runs the service on a test log and simulates an agent that executes the jobs of steps.
type harness struct {
	// configure changes the configuration of the next leader. It may be nil.
	configure func(*Config)
	*fsmtest.FakeRaftLog
	t           *testing.T
	definitions *DefinitionCache
	stopTerm    func()
	// service is the Service of the current term.
	service *Service
	// If usePrepareHook is set, the harness installs Service.PrepareEntry as the log's prepare hook.
	usePrepareHook bool
	// failingJobTypes lists the job types that the simulated agent fails.
	failingJobTypes map[string]bool
	// diskLevel holds a disk.SpaceLevel.
	diskLevel atomic.Int32
	// clockOffset is the skew of the leader's wall clock, as a time.Duration.
	clockOffset atomic.Int64
}

func fakeParseSubmission(raw []byte) (*model.Template, []job.FieldError) {
	_, typ, _ := strings.Cut(string(raw), `"type":"`)
	typ, _, _ = strings.Cut(typ, `"`)
	t := &model.Template{Spec: model.Spec{Type: typ, Priority: job.DefaultPriority}}
	if _, after, ok := strings.Cut(string(raw), `"payload":`); ok {
		t.Payload = job.JSON(strings.TrimSuffix(after, "}"))
	}
	model.NormalizeSpec(&t.Spec)
	return t, nil
}

// runTestInBothModes runs f twice, once without and once with Service.PrepareEntry. Only the long
// run includes the first mode, because a server uses the second.
func runTestInBothModes(t *testing.T, source string, f func(h *harness)) {
	t.Helper()
	if testenv.IsLongRun() {
		t.Run("alone", func(t *testing.T) { runTestOnce(t, source, false, f) })
	}
	t.Run("prepared", func(t *testing.T) { runTestOnce(t, source, true, f) })
}

func runTestOnce(t *testing.T, source string, prepared bool, f func(h *harness)) {
	t.Helper()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		h := &harness{FakeRaftLog: l, t: t, usePrepareHook: prepared, failingJobTypes: map[string]bool{}, definitions: NewDefinitionCache(l.Machine, workflow.ParseOptions{ParseSubmission: fakeParseSubmission}, 0)}
		h.definitions.IsDataLost = database.IsMissingOrDamaged // as on a single node
		d, problems := h.definitions.Parse(t.Context(), []byte(source))
		if d == nil {
			t.Fatal(problems)
		}
		l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte(source), HasTriggers: len(d.Triggers) > 0})
		l.MustApply(&command.SetAgent{Agent: agentForAllJobs("a", job.AgentReady)})
		h.startTerm()
		defer func() { h.stopTerm() }()
		f(h)
	})
}

func (h *harness) startTerm() {
	s := New(Config{Machine: h.Machine, Propose: h.Propose, Definitions: h.definitions, SelectAgents: func(string, string) (_, _ []string) {
		return []string{"a"}, nil
	}})
	if h.configure != nil {
		h.configure(&s.Config)
	}
	s.DiskLevel = func() disk.SpaceLevel { return disk.SpaceLevel(h.diskLevel.Load()) }
	s.wallNow = func() job.Time { return job.TimeOf(time.Now().Add(time.Duration(h.clockOffset.Load()))) }
	if h.usePrepareHook {
		h.SetPrepareHook(s.PrepareEntry)
	}
	h.service, h.stopTerm = s, h.StartLeaderService(s.Lead)
}

func (h *harness) startRun(input string) job.ID {
	h.t.Helper()
	spec, err := h.definitions.NewRunSpec(h.t.Context(), "", "w", 0, job.JSON(input))
	if err != nil {
		h.t.Fatal(err)
	}
	return h.MustApply(&command.StartRun{Spec: *spec})[0].Job
}

func (h *harness) getRun(id job.ID) *model.Run {
	h.t.Helper()
	r, err := h.Machine.WorkflowRun(h.t.Context(), id)
	if err != nil {
		h.t.Fatal(err)
	}
	return r
}

// executeAllJobs executes pending jobs until none are left, and returns the type and payload of
// each.
func (h *harness) executeAllJobs() (done []string) {
	h.t.Helper()
	for {
		jobs := h.executePendingJobs()
		if len(jobs) == 0 {
			return done
		}
		for _, j := range jobs {
			done = append(done, fmt.Sprintf("%s %s", j.Type, j.Payload))
		}
	}
}

// executePendingJobs executes the jobs that are currently pending and returns them. Each job's
// result is its payload.
func (h *harness) executePendingJobs() []*model.Job {
	h.t.Helper()
	synctest.Wait()
	if err := h.Machine.Flush(h.t.Context()); err != nil {
		h.t.Fatal(err)
	}
	if h.Machine.Stats().Jobs[job.Pending] == 0 { // much cheaper than the query
		return nil
	}
	jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(h.t.Context(), pendingJobsFilter, 0, 100)
	if err != nil {
		h.t.Fatal(err)
	}
	slices.Reverse(jobs)
	for _, j := range jobs {
		end := h.dispatchAndBuildFinish(j.ID)
		end.Result = j.Payload
		if h.failingJobTypes[j.Type] {
			end.Outcome, end.NextState, end.Error = job.OutcomeFailed, job.Failed, &job.Failure{Kind: "error", Message: "no"}
		}
		h.MustApply(end)
	}
	return jobs
}

// dispatchAndBuildFinish dispatches a job and returns the command that would complete it.
func (h *harness) dispatchAndBuildFinish(id job.ID) *command.FinishAttempt {
	h.t.Helper()
	fence := job.Fence(h.MustApply(&command.Dispatch{Job: id, Assign: command.Assignment{Agent: "a", Session: "s", Node: "n"}})[0].Index)
	return &command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed}
}

const threeStepWorkflow = `
workflow: w
on_failure: compensate
steps:
  - {id: a, job: one, with: 1, compensate: {job: undo, with: a}}
  - id: b
    foreach: "${{ [10, 20, 30] }}"
    limit: 2
    job: two
    with: "${{ item }}"
    compensate: {job: undo, with: "${{ item }}"}
  - {id: c, job: three, with: "${{ steps.b.outputs }}"}
`

func TestRunCompletesAllSteps(t *testing.T) {
	runTestInBothModes(t, threeStepWorkflow, func(h *harness) {
		t := h.t
		id := h.startRun("{}")
		if got, want := fmt.Sprint(h.executeAllJobs()), "[one 1 two 10 two 20 two 30 three [10,20,30]]"; got != want {
			t.Errorf("executed jobs = %s, want %s", got, want)
		}
		if r := h.getRun(id); r.State != job.RunCompleted || string(r.Output) != "[10,20,30]" || len(r.Inbox) != 0 {
			t.Errorf("run = %+v, want completed with output [10,20,30] and an empty inbox", r)
		}
		if w := h.Machine.Workflow("w"); w.Runs[job.RunCompleted] != 1 || w.Runs.Open() != 0 {
			t.Errorf("run counts = %v, want 1 completed and none open", w.Runs)
		}
		if r := h.MustApply(&command.DeleteRuns{Runs: []job.ID{id}})[0]; r.AffectedCount != 1 {
			t.Errorf("deleted %d runs, want 1", r.AffectedCount)
		}
		if err := h.Machine.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		if items, _, err := h.Machine.Query().RunItems(t.Context(), id, "b", nil, 0, 10); len(items) > 0 || err != nil {
			t.Errorf("%d items remain after the run was deleted (error %v), want 0", len(items), err)
		}
	})
}

func TestRunCompensation(t *testing.T) {
	runTestInBothModes(t, threeStepWorkflow, func(h *harness) {
		t := h.t
		h.failingJobTypes["three"] = true
		id := h.startRun("{}")
		if got, want := fmt.Sprint(h.executeAllJobs()[4:]), `[three [10,20,30] undo 30 undo 20 undo 10 undo "a"]`; got != want {
			t.Errorf("executed jobs = %s, want %s", got, want)
		}
		if r := h.getRun(id); r.State != job.RunFailed || r.Error == nil || r.Error.Step != "c" {
			t.Errorf("run is %s with error %+v, want failed in step c", r.State, r.Error)
		}
	})
}

// A new leader processes the messages that a run received while there was no leader.
func TestLeaderChange(t *testing.T) {
	runTestInBothModes(t, threeStepWorkflow, func(h *harness) {
		t := h.t
		id := h.startRun("{}")
		synctest.Wait()
		for range 10 {
			h.stopTerm()
			jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), pendingJobsFilter, 0, 1)
			if err != nil {
				t.Fatal(err)
			}
			for _, j := range jobs {
				fence := job.Fence(h.MustApply(&command.Dispatch{Job: j.ID, Assign: command.Assignment{Agent: "a", Session: "s", Node: "n"}})[0].Index)
				h.MustApply(&command.FinishAttempt{Job: j.ID, Fence: fence, Outcome: job.OutcomeCompleted, NextState: job.Completed, HandlerResult: job.HandlerResult{Result: j.Payload}})
			}
			h.startTerm()
			time.Sleep(time.Second)
			synctest.Wait()
		}
		if r := h.getRun(id); r.State != job.RunCompleted {
			t.Errorf("run = %+v, want completed", r)
		}
	})
}

// TestConcurrencyKeys checks each when_full policy with three runs that share a key.
func TestConcurrencyKeys(t *testing.T) {
	for _, tt := range []struct{ full, want string }{
		{"queue", "running pending pending / completed completed completed"},
		{"keep_newest", "running cancelled pending / completed cancelled completed"},
		{"drop", "running cancelled cancelled / completed cancelled cancelled"},
		{"cancel_oldest", "stopping cancelled pending / cancelled cancelled completed"},
	} {
		t.Run(tt.full, func(t *testing.T) {
			source := "workflow: w\nconcurrency: {key: \"${{ input.k }}\", limit: 1, when_full: " + tt.full + "}\ninput: {k: {type: string}}\nsteps: [{id: a, job: one}]\n"
			runTestInBothModes(t, source, func(h *harness) {
				t := h.t
				var ids []job.ID
				states := func() string {
					var list []string
					for _, id := range ids {
						list = append(list, h.getRun(id).State.String())
					}
					return strings.Join(list, " ")
				}
				for range 3 {
					ids = append(ids, h.startRun(`{"k":"x"}`))
					synctest.Wait()
					if err := h.Machine.Flush(t.Context()); err != nil {
						t.Fatal(err)
					}
					if len(ids) == 1 { // dispatch the first run's job, so that a cancellation is not complete until the agent responds
						j, _, err := h.Machine.Query().ListJobsWithoutTimeout(t.Context(), pendingJobsFilter, 0, 1)
						if err != nil || len(j) != 1 {
							t.Fatal(j, err)
						}
						h.MustApply(&command.Dispatch{Job: j[0].ID, Assign: command.Assignment{Agent: "a", Session: "s", Node: "n"}})
					}
				}
				got := states()
				first := h.getRun(ids[0]).Steps[0].Job
				j, err := h.Machine.Job(t.Context(), first)
				if err != nil {
					t.Fatal(err)
				}
				end := &command.FinishAttempt{Job: first, Fence: j.Fence, Outcome: job.OutcomeCompleted, NextState: job.Completed}
				if j.CancelRequested {
					end.Outcome, end.NextState = job.OutcomeCancelled, job.Cancelled
				}
				h.MustApply(end)
				h.executeAllJobs()
				if got += " / " + states(); got != tt.want {
					t.Errorf("got %s, want %s", got, tt.want)
				}
			})
		})
	}
}

// A waiting step receives its event even if the event occurs during a leader change.
func TestEventWaitSurvivesLeaderChange(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nsteps:\n  - {id: a, wait: {event: {type: queue.paused, if: \"${{ event.subject.name == 'q' }}\"}, timeout: 1h}}\n", func(h *harness) {
		t := h.t
		one, two := h.startRun("{}"), h.startRun("{}")
		synctest.Wait()
		h.MustApply(&command.PauseQueue{Queue: "other", Paused: true}, &command.SetNamespace{Name: "elsewhere"})
		if _, err := h.Propose(t.Context(), command.Item{Namespace: "elsewhere", Command: &command.PauseQueue{Queue: "q", Paused: true}}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if r := h.getRun(one); r.State != job.RunRunning || r.Steps[0].State != job.StepWaiting {
			t.Fatalf("run = %+v, want its step still waiting", r)
		}
		h.stopTerm()
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.startTerm()
		synctest.Wait()
		if a, c := h.getRun(one), h.getRun(two); a.State != job.RunCompleted || c.State != job.RunCompleted {
			t.Errorf("runs are %s and %s, want both completed", a.State, c.State)
		}
		three := h.startRun("{}")
		time.Sleep(2 * time.Hour)
		synctest.Wait()
		if r := h.getRun(three); r.State != job.RunFailed {
			t.Errorf("third run is %s, want failed after its timeout", r.State)
		}
	})
}

var pendingJobsFilter = model.JobFilter{States: []job.State{job.Pending}}

// Each matching event starts exactly one run, even across leader changes.
func TestTriggers(t *testing.T) {
	source := `
workflow: w
input: {queue: {type: string}}
triggers:
  - name: paused
    event: {type: queue.paused, if: "${{ event.subject.name != 'quiet' }}"}
    input: {queue: "${{ event.subject.name }}"}
  - name: wrong
    event: {type: queue.resumed}
    input: {nothing: 1}
steps: [{id: a, job: one, with: "${{ input.queue }}"}]
`
	runTestInBothModes(t, source, func(h *harness) {
		t := h.t
		synctest.Wait()
		h.MustApply(&command.PauseQueue{Queue: "quiet", Paused: true}, &command.PauseQueue{Queue: "loud", Paused: true})
		synctest.Wait()
		h.stopTerm()
		h.MustApply(&command.PauseQueue{Queue: "late", Paused: true})
		h.startTerm()
		synctest.Wait()
		h.stopTerm()
		h.startTerm()
		if got, want := fmt.Sprint(h.executeAllJobs()), `[one "loud" one "late"]`; got != want {
			t.Errorf("executed jobs = %s, want %s", got, want)
		}
		h.MustApply(&command.PauseQueue{Queue: "late"})
		synctest.Wait()
		if w := h.Machine.Workflow("w"); w.Runs[job.RunCompleted] != 2 || !strings.Contains(w.TriggerError, "trigger wrong") {
			t.Errorf("workflow = %+v, want 2 completed runs and an error from the second trigger", w)
		}
	})
}

// A retried run waits for its concurrency key in the same way as a new run.
func TestRetryWaitsForConcurrencyKey(t *testing.T) {
	runTestInBothModes(t, "workflow: w\nconcurrency: {key: same, limit: 1}\nsteps: [{id: a, job: one}]\n", func(h *harness) {
		h.failingJobTypes["one"] = true
		first := h.startRun("{}")
		h.executeAllJobs()
		h.failingJobTypes["one"] = false
		second := h.startRun("{}")
		synctest.Wait()
		h.MustApply(&command.SendRunMessage{Run: first, Message: model.RunMessage{Kind: model.RunRetry}})
		synctest.Wait()
		if r, s := h.getRun(first), h.getRun(second); r.State != job.RunPending || s.State != job.RunRunning {
			h.t.Errorf("after the retry request, runs are %s and %s, want pending and running", r.State, s.State)
		}
		h.executeAllJobs()
		if r, s := h.getRun(first), h.getRun(second); r.State != job.RunCompleted || s.State != job.RunCompleted {
			h.t.Errorf("runs are %s and %s, want both completed", r.State, s.State)
		}
	})
}

func TestWaitingSignalsAreLimitedBySize(t *testing.T) {
	t.Parallel()
	runTestInBothModes(t, "workflow: w\nsteps: [{wait: {signal: wanted}}]", func(h *harness) {
		id := h.startRun("")
		signal := func(name string) error {
			m := model.RunMessage{Kind: model.RunSignal, Name: name, Payload: job.JSON(`"` + strings.Repeat("x", 250_000) + `"`)}
			_, err := h.definitions.RouteMessage(h.t.Context(), h.getRun(id), &m)
			if err == nil {
				h.MustApply(&command.SendRunMessage{Run: id, Message: m})
				synctest.Wait()
			}
			return err
		}
		accepted := 0
		for accepted < job.MaxRunSignals && signal("other") == nil {
			accepted++
		}
		if err := signal("wanted"); accepted != 4 || err != nil || h.getRun(id).State != job.RunCompleted {
			h.t.Errorf("accepted %d unwanted signals, the wanted signal returned %v and the run is %s; want 4, nil and completed", accepted, err, h.getRun(id).State)
		}
	})
}

// mustPlan computes the next transition of r without committing it.
func (h *harness) mustPlan(r *model.Run) *transition {
	h.t.Helper()
	term := &leaderTerm{Service: h.service}
	x := term.plan(term.newEnv(h.t.Context(), r))
	if x.outcome != ready {
		h.t.Fatalf("transition = %+v, want one that is ready", x)
	}
	return x
}
