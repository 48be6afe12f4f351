package workflow_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/server/workflowtest"
)

var updateScripts = flag.Bool("update", false, "rewrite the scripts in testdata with the actual output")

// TestScripts runs the scripts in testdata. In a script, each command is followed by a line with
// ----, the expected output and an empty line. The commands are:
//
//	define            parse the following lines, up to ----, as a workflow definition
//	start INPUT       start a run
//	end STEP OUTPUT   complete the job, call or child run of a step, or of an item such as install[2]
//	huge STEP         like end, but with an output that exceeds the size limit
//	fail STEP ERROR   like end, but fail; ERROR is a message, or an error as a JSON object
//	late STEP         deliver a stale result from the step's first job
//	again             deliver the last message again
//	after DURATION    advance the clock
//	explain           print the run's explanation
//	run               print the run and its steps
//
// These commands send the corresponding message to the run: signal NAME PAYLOAD, approve STEP BY,
// reject STEP BY, event JSON, pause, resume, cancel, retry, from STEP (retry from a step) and
// undo (compensate).
//
// A command that changes a run prints the resulting transitions. Jobs finish only through end or
// fail, or by being cancelled. Commands apply to run 1 unless they start with a run ID, as in "2
// end a".
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatal("found no scripts:", err)
	}
	for _, name := range files {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			got := (&scriptRunner{t: t}).run(string(text))
			if got == string(text) {
				return
			}
			if *updateScripts {
				if err := os.WriteFile(name, []byte(got), 0o600); err != nil {
					t.Fatal(err)
				}
				return
			}
			t.Errorf("the output of %s has changed; to accept it, run go test ./internal/workflow -run Scripts -update\n%s", name, firstDifference(string(text), got))
		})
	}
}

// firstDifference returns up to eight lines of each text, starting at the first line that differs.
func firstDifference(want, got string) string {
	a, b := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return fmt.Sprintf("line %d\n- %s\n+ %s", i+1, strings.Join(a[i:min(i+8, len(a))], "\n- "), strings.Join(b[i:min(i+8, len(b))], "\n+ "))
		}
	}
	return "the texts have different numbers of lines"
}

// scriptRunner executes one test script from testdata.
type scriptRunner struct {
	t           *testing.T
	currentDef  *workflow.Definition
	definitions map[string]*workflow.Definition
	simulator   *workflowtest.Simulator
	output      strings.Builder
	lastMessage struct {
		run job.ID
		msg model.RunMessage
	}
	// endedJobIDsByStep lists the jobs that have ended for each step, oldest first.
	endedJobIDsByStep map[string][]job.ID
}

// run executes the commands of a script. It returns the script's text with the expected output
// replaced by the actual output.
func (s *scriptRunner) run(text string) string {
	var out strings.Builder
	for text != "" {
		command, rest, ok := strings.Cut(text, "\n----\n")
		if !ok {
			out.WriteString(text)
			break
		}
		_, rest, _ = strings.Cut("\n"+rest, "\n\n")
		s.output.Reset()
		var code []string
		for line := range strings.SplitSeq(command, "\n") {
			if !strings.HasPrefix(line, "#") || len(code) > 0 {
				code = append(code, line)
			}
		}
		s.runCommand(strings.Trim(strings.Join(code, "\n"), "\n"))
		out.WriteString(command + "\n----\n" + s.output.String())
		if text = rest; text != "" {
			out.WriteString("\n")
		}
	}
	return out.String()
}

func (s *scriptRunner) printf(format string, args ...any) {
	fmt.Fprintf(&s.output, format+"\n", args...)
}

func (s *scriptRunner) runCommand(text string) {
	first, below, _ := strings.Cut(text, "\n")
	words := strings.SplitN(first, " ", 3)
	id := job.ID(1)
	if n, err := strconv.Atoi(words[0]); err == nil {
		id = job.ID(n)
		words = strings.SplitN(first, " ", 4)[1:]
	}
	for len(words) < 3 {
		words = append(words, "")
	}
	msg := model.RunMessage{By: words[2]}
	switch words[0] {
	case "define":
		s.define(below)
		return
	case "start":
		s.start(job.JSON(strings.TrimPrefix(first, "start")))
		return
	case "after":
		d, err := job.ParseDuration(words[1])
		if err != nil {
			s.t.Fatal(err)
		}
		s.simulator.RunUntil(s.simulator.Now().Add(d))
		return
	case "explain":
		for _, line := range s.simulator.Explain(id) {
			s.printf("%s", line)
		}
		return
	case "run":
		s.printRun(s.simulator.StoredRun(id))
		return
	case "end", "huge", "fail", "late":
		if msg = s.stepEndedMessage(id, words); msg.Kind == 0 {
			return
		}
	case "again":
		id, msg = s.lastMessage.run, s.lastMessage.msg
	case "signal":
		msg = model.RunMessage{Kind: model.RunSignal, Name: words[1], Payload: job.JSON(words[2])}
	case "approve", "reject":
		msg.Kind, msg.Step, msg.Approve = model.RunVote, words[1], words[0] == "approve"
	case "event":
		s.simulator.PublishEvent(job.JSON(strings.TrimPrefix(first, "event ")))
	case "pause":
		msg.Kind = model.RunPause
	case "resume":
		msg.Kind = model.RunResume
	case "cancel":
		msg.Kind = model.RunCancel
	case "retry":
		msg.Kind = model.RunRetry
	case "from":
		msg.Kind, msg.Step = model.RunRetry, words[1]
	case "undo":
		msg.Kind = model.RunCompensate
	default:
		s.t.Fatalf("unknown command %q", first)
	}
	if msg.Kind == model.RunRetry && id == 1 {
		if err := s.currentDef.CheckRetry(s.simulator.StoredRun(id), &msg); err != nil {
			s.printf("rejected (%s: %s)", err.Code, err.Message)
		}
	}
	if msg.Kind != 0 {
		s.lastMessage.run, s.lastMessage.msg = id, msg
		s.simulator.Send(id, msg)
	}
	s.simulator.RunUntil(s.simulator.Now())
	if s.output.Len() == 0 {
		s.printf("nothing")
	}
}

func (s *scriptRunner) define(text string) {
	d, problems := workflow.Parse([]byte(text), workflow.ParseOptions{})
	for _, p := range problems {
		s.printf("%d:%d: %s", p.Line, p.Column, p.Message)
	}
	if d == nil {
		return
	}
	if s.definitions == nil {
		s.definitions = make(map[string]*workflow.Definition)
	}
	s.definitions[d.Name], s.currentDef = d, d
	s.printf("ok")
}

func (s *scriptRunner) start(input job.JSON) {
	in, fieldErrs := s.currentDef.ValidateInput(input)
	for _, f := range fieldErrs {
		s.printf("%s", f.Error())
	}
	if len(fieldErrs) > 0 {
		return
	}
	s.endedJobIDsByStep = make(map[string][]job.ID)
	s.simulator = &workflowtest.Simulator{
		Workflows: s.definitions, OnTransition: s.printTransition,
		Execute: func(workflowtest.Work) workflowtest.Outcome { return workflowtest.Outcome{Hangs: true} },
		Agents:  func(string) []string { return []string{"a1", "a2", "a3", "a4"} },
	}
	s.simulator.Start(s.currentDef, in)
	s.simulator.RunUntil(s.simulator.Now())
}

// stepEndedMessage builds the message for an end, huge, fail or late command.
func (s *scriptRunner) stepEndedMessage(id job.ID, words []string) model.RunMessage {
	name, item := words[1], int64(0)
	if before, after, ok := strings.Cut(words[1], "["); ok {
		name = before
		item, _ = strconv.ParseInt(strings.TrimSuffix(after, "]"), 10, 64)
	}
	m := model.RunMessage{Kind: model.RunStepEnded, Step: name, Item: item, State: job.StepCompleted, Payload: job.JSON(words[2])}
	if words[2] == "" {
		m.Payload = nil
	}
	if words[0] == "fail" {
		m.State, m.Payload, m.Error = job.StepFailed, nil, &job.RunError{Kind: "error", Message: words[2]}
		_ = json.Unmarshal([]byte(words[2]), m.Error) // if the argument is not JSON, keep the plain message
	}
	if words[0] == "huge" {
		m.Payload = job.JSON(strconv.Quote(strings.Repeat("x", job.MaxStepOutputBytes)))
	}
	if it := s.simulator.Item(id, name, item); it != nil {
		m.Job, m.Run = it.Job, it.Child
	} else if st := s.simulator.Run(id).Step(name); st != nil {
		m.Job, m.Run = st.Job, st.Run
		if st.Job == 0 && st.Run == 0 {
			m.AttemptID = s.simulator.StoredRun(id).Step(name).AttemptID
		}
	} else {
		s.printf("unknown step")
		return model.RunMessage{}
	}
	key := fmt.Sprint(id, words[1])
	if words[0] == "late" {
		m.Job = s.endedJobIDsByStep[key][0]
	}
	if jobs := s.endedJobIDsByStep[key]; len(jobs) == 0 || jobs[len(jobs)-1] != m.Job {
		s.endedJobIDsByStep[key] = append(jobs, m.Job)
	}
	return m
}

// printTransition prints the changes that a transition makes.
func (s *scriptRunner) printTransition(_ *workflow.Definition, before, after *model.Run, t *workflow.Transition) {
	s.printf("run %d %s%s%s", after.ID, after.State, formatErrorSuffix(after.Error), formatValueSuffix(" ->", after.Output))
	for i := range t.ChangedSteps {
		s.printStep(&t.ChangedSteps[i])
	}
	for i := range t.ChangedItems {
		if t.ChangedItems[i].Item == 0 || t.ChangedItems[i].FinishedAt == 0 { // not the result of an item
			continue
		}
		s.printf("  %s[%d] %s%s%s", t.ChangedItems[i].Step, t.ChangedItems[i].Item, t.ChangedItems[i].State, formatErrorSuffix(t.ChangedItems[i].Error), formatValueSuffix(" ->", t.ChangedItems[i].Output))
	}
	for _, j := range t.JobsToSubmit {
		requires := ""
		if j.Template.Requires != "" {
			requires = " on " + j.Template.Requires
		}
		s.printf("  + job %s %s%s%s", workflowtest.StartedStep{Step: j.Step, Item: j.Item}, j.Template.Type, requires, formatValueSuffix(" with", j.Template.Payload))
	}
	for _, c := range t.RunsToStart {
		s.printf("  + run %s %s%s", workflowtest.StartedStep{Step: c.Step, Item: c.Item}, c.Workflow, formatValueSuffix(" with", c.Input))
	}
	for _, r := range t.RunsToReopen {
		s.printf("  + reopen run %d for %s to %s", r.Run, workflowtest.StartedStep{Step: r.Step, Item: r.Item}, map[model.RunMessageKind]string{model.RunCompensate: "compensate", model.RunRecover: "recover", model.RunRetry: "retry"}[r.MessageKind])
	}
	for _, c := range t.Cancellations {
		s.printf("  - %s %s: %s", map[model.RunMessageKind]string{model.RunCancel: "stop", model.RunDrain: "drain"}[c.MessageKind], c.Step, c.Reason)
	}
	if w := after.WakeAt; w > 0 && w != before.WakeAt {
		s.printf("  wake in %s", max(0, w.Sub(s.simulator.Now())))
	}
}

func (s *scriptRunner) printStep(st *model.RunStep) {
	if st.Cleared() {
		s.printf("  %s is reset", st.ID)
		return
	}
	loop, reason := "", ""
	if l := st.Loop; l != nil {
		loop = fmt.Sprintf(" (%d running, %d completed, %d failed of %d)", l.Running, l.Completed, l.Failed, l.Total)
	}
	if st.Reason != "" {
		reason = ", " + st.Reason
	}
	s.printf("  %s %s%s%s%s%s", st.ID, st.State, loop, reason, formatErrorSuffix(st.Error), formatValueSuffix(" ->", st.Output))
}

func (s *scriptRunner) printRun(r *model.Run) {
	s.printf("%s%s%s", r.State, formatErrorSuffix(r.Error), formatValueSuffix(" ->", r.Output))
	for i := range r.Steps {
		s.printStep(&r.Steps[i])
	}
}

func formatErrorSuffix(e *job.RunError) string {
	if e == nil {
		return ""
	}
	return fmt.Sprintf(" (%s: %s)", e.Kind, e.Message)
}

func formatValueSuffix(word string, raw job.JSON) string {
	if raw == nil {
		return ""
	}
	return word + " " + string(raw)
}
