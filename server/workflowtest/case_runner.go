package workflowtest

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/expression"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxEventsPerCase limits the number of simulator events in one test case. If a case reaches the
// limit, its workflow run is assumed never to finish.
const maxEventsPerCase = 1_000_000

// Run simulates a run of the workflow definition and compares the outcome with c.Want. If the workflow
// starts child runs, pass their definitions in the "others" map, keyed by workflow name. Otherwise,
// the map may be nil.
func (c *Case) Run(definition *Definition, others map[string]*Definition) Result {
	result := Result{Name: c.Name}
	failf := func(format string, args ...any) {
		result.Failures = append(result.Failures, fmt.Sprintf(format, args...))
	}

	if _, err := jsonvalue.Encode(c); err != nil {
		failf("the case has a value that cannot be encoded as JSON: %v", err)
		return result
	}

	input, fieldErrs := definition.ValidateInput(toJSON(c.Input))
	if len(fieldErrs) > 0 {
		for _, fieldErr := range fieldErrs {
			isExpected := c.Want.State == "rejected" && strings.Contains(fieldErr.Error(), c.Want.Error)
			if !isExpected {
				failf("the input is invalid: %s", fieldErr.Error())
			}
		}
		return result
	}

	runner := &caseRunner{
		testCase: c,
		sim: &Simulator{
			Workflows:   others,
			Agents:      func(string) []string { return c.Agents },
			AgentLabels: c.AgentLabels,
		},
	}
	runner.sim.Execute = runner.executeStub
	runner.sim.OnTransition = runner.onTransition
	runner.runID = runner.sim.StartScheduled(definition, input, c.Schedule, c.ScheduledAt)
	runner.scheduleCommands()

	if runner.sim.RunEvents(maxEventsPerCase) == maxEventsPerCase {
		failf("the run did not finish within %d simulated events", maxEventsPerCase)
	}
	result.Run = runner.sim.Run(runner.runID)
	result.Started = runner.sim.Started()
	for _, command := range runner.deferredCommands {
		if len(command.sentFor) == 0 {
			failf("the command for step %s was never sent, because the step never started or never waited for approval",
				command.awaitedStepID())
		}
	}
	c.checkExpectations(&result, runner.sim, runner.runID, failf)
	return result
}

// caseRunner drives one test case. It supplies the stub results and sends the case's commands to
// the workflow run.
type caseRunner struct {
	testCase         *Case
	sim              *Simulator
	runID            job.ID
	deferredCommands []*deferredCommand
	// stubUseCounts counts how often each key of Case.Stubs has been used.
	stubUseCounts map[string]int
}

// scheduleCommands schedules the commands that have a fixed time, and defers those that wait for a step.
func (r *caseRunner) scheduleCommands() {
	for i := range r.testCase.Commands {
		command := &r.testCase.Commands[i]
		if command.awaitedStepID() == "" {
			r.sim.ScheduleAt(StartTime.Add(command.At), func() { r.sendCommand(command, r.runID) })
		} else {
			r.deferredCommands = append(r.deferredCommands, &deferredCommand{Command: command})
		}
	}
}

// deferredCommand is a command that cannot be scheduled until a particular step has started or is
// waiting for approval.
type deferredCommand struct {
	*Command
	// sentFor lists the IDs of the runs for which the command has already been scheduled. The list
	// can have several IDs if the command is a vote on a step inside a loop, because each iteration
	// is a separate run.
	sentFor []job.ID
}

func (c *Command) isVote() bool { return c.Approve != "" || c.Reject != "" }

// awaitedStepID returns the ID of the step that the command waits for, such as "review". The ID may include
// a loop iteration number, as in "review[2]".
func (c *Command) awaitedStepID() string { return cmp.Or(c.Approve, c.Reject, c.After) }

// executeStub returns the outcome of the next stub for the work, under the most specific key that has stubs
// (see Case.Stubs).
func (r *caseRunner) executeStub(work Work) Outcome {
	itemName := StartedStep{Step: work.Step, Item: work.Item}.String()
	for _, name := range []string{itemName, work.Step, work.Type} {
		stubs := r.testCase.Stubs[name]
		if len(stubs) == 0 {
			continue
		}

		if r.stubUseCounts == nil {
			r.stubUseCounts = make(map[string]int)
		}
		stub := stubs[min(r.stubUseCounts[name], len(stubs)-1)]
		r.stubUseCounts[name]++
		return stub.outcome(work.Payload)
	}
	return Outcome{Duration: job.Second}
}

// outcome applies the stub's defaults, and returns its outcome for work with the given payload.
func (s Stub) outcome(payload job.JSON) Outcome {
	outcome := Outcome{
		Output:     toJSON(s.Output),
		Fail:       s.Fail,
		Kind:       s.Kind,
		ExitCode:   s.ExitCode,
		HTTPStatus: s.HTTPStatus,
		Duration:   cmp.Or(s.Duration, job.Second),
		Hangs:      s.Hangs,
	}
	describesError := s.Kind != "" || s.ExitCode != 0 || s.HTTPStatus != 0
	if describesError {
		outcome.Fail = cmp.Or(outcome.Fail, "the stub failed")
	}
	if s.Echo {
		outcome.Output = payload
	}
	return outcome
}

// onTransition schedules each deferred command whose target step is now ready for it. A step is
// ready for a vote when it is waiting for approval. It is ready for any other command when it has
// started.
func (r *caseRunner) onTransition(_ *Definition, _, after *model.Run, _ *Transition) {
	if len(r.deferredCommands) == 0 || !r.isOwnRun(after) {
		return
	}
	for _, command := range r.deferredCommands {
		if command.isDue(after) {
			command.sentFor = append(command.sentFor, after.ID)
			r.sim.ScheduleAt(r.sim.Now().Add(command.At), func() { r.sendCommand(command.Command, after.ID) })
		}
	}
}

// isOwnRun reports whether run is the run under test or one of its loop iterations, at any depth.
func (r *caseRunner) isOwnRun(run *model.Run) bool {
	for run.LoopStep != "" {
		run = r.sim.StoredRun(run.Parent.Run)
	}
	return run.ID == r.runID
}

// isDue reports whether the command should be scheduled now, given the state of a run or loop
// iteration. A vote is due once in each iteration, when its step waits for approval. Any other
// command is due only once, when its step first starts. If the command selects an iteration, as in
// review[2], other iterations are ignored.
func (c *deferredCommand) isDue(run *model.Run) bool {
	id, _, selectsIteration := strings.Cut(c.awaitedStepID(), "[")
	step := run.Step(id)
	if step == nil {
		return false
	}
	iteration := StartedStep{Step: id, Item: run.LoopIndex + 1}.String()
	if selectsIteration && c.awaitedStepID() != iteration {
		return false
	}

	if c.isVote() {
		return step.State == job.StepWaiting && !slices.Contains(c.sentFor, run.ID)
	}
	return len(c.sentFor) == 0
}

// sendCommand sends a command to the run under test. If the command is a vote, it goes to stepRun
// instead, which is the run that contains the approval step. The two runs differ if the step is
// inside a loop, because each iteration is a separate run.
func (r *caseRunner) sendCommand(command *Command, stepRun job.ID) {
	msg := model.RunMessage{By: command.By, Text: command.Reason, Payload: toJSON(command.Payload)}
	switch {
	case command.Signal != "":
		msg.Kind = model.RunSignal
		msg.Name = command.Signal
	case command.isVote():
		msg.Kind = model.RunVote
		msg.Approve = command.Approve != ""
		msg.Step, _, _ = strings.Cut(command.awaitedStepID(), "[")
		r.sim.Send(stepRun, msg)
		return
	case command.Pause:
		msg.Kind = model.RunPause
	case command.Resume:
		msg.Kind = model.RunResume
	case command.Cancel:
		msg.Kind = model.RunCancel
	case command.Retry:
		msg.Kind = model.RunRetry
		msg.Step = command.From
	case command.Event != nil:
		r.sim.PublishEvent(toJSON(command.Event))
		return
	default:
		return
	}
	r.sim.Send(r.runID, msg)
}

// checkExpectations calls failf for each difference between the run and c.Want.
func (c *Case) checkExpectations(result *Result, sim *Simulator, id job.ID, failf func(string, ...any)) {
	run, want := result.Run, c.Want
	errorSuffix := ""
	if run.Error != nil {
		errorSuffix = ": " + run.Error.Message
	}

	if want.State != "" && run.State.String() != want.State {
		failf("got run state %s%s; want %s", run.State, errorSuffix, want.State)
	}
	if want.Output != nil && !jsonEqual(run.Output, toJSON(want.Output)) {
		failf("got output %s, want %s", run.Output, toJSON(want.Output))
	}
	if want.Error != "" && !strings.Contains(errorSuffix, want.Error) {
		failf("got error %q, want it to contain %q", strings.TrimPrefix(errorSuffix, ": "), want.Error)
	}

	for _, step := range slices.Sorted(maps.Keys(want.Steps)) {
		state, detail := "none", ""
		if s := run.Step(step); s != nil {
			state = s.State.String()
			if s.Error != nil {
				detail = ": " + s.Error.Message
			}
		}
		if state != want.Steps[step] {
			failf("step %s: got state %s%s; want %s", step, state, detail, want.Steps[step])
		}
	}

	if want.Order != nil {
		startedSteps := sliceutil.Map(result.Started, StartedStep.String)
		if !slices.Equal(startedSteps, want.Order) {
			failf("got start order [%s], want [%s]", strings.Join(startedSteps, ", "), strings.Join(want.Order, ", "))
		}
	}

	if want.Duration > 0 {
		took := run.FinishedAt.Sub(run.StartedAt)
		if !run.State.Ended() {
			failf("the run is still %s, want it to finish after %s", run.State, want.Duration)
		} else if took != want.Duration {
			failf("got duration %s, want %s", took, want.Duration)
		}
	}

	explanation := strings.Join(sim.Explain(id), " ")
	if want.Explain != "" && !strings.Contains(explanation, want.Explain) {
		failf("got explanation %q, want it to contain %q", explanation, want.Explain)
	}
}

// jsonEqual reports whether a and b encode the same value, ignoring formatting, key order and the
// spelling of numbers. Empty JSON is null.
func jsonEqual(a, b job.JSON) bool {
	return reflect.DeepEqual(expression.DecodeJSON(a), expression.DecodeJSON(b))
}
