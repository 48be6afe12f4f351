package referencetest

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Program is a test case: a workflow, the commands sent to one run of it, and the settings that
// determine its job results. All times and durations in this package are in milliseconds.
type Program struct {
	Workflow *Workflow
	// Commands are sent to the run in order.
	Commands []Command
	// Seed and FailPercent determine the results of jobs and calls. See [Program.SimulateOutcome].
	Seed        uint64
	FailPercent int
	// CompensationFailPercent replaces FailPercent for compensations, if it is higher.
	CompensationFailPercent int
}

// InitialInput is the value of input.p with which every program starts.
const InitialInput = "p"

// Command is a request that is sent to the top-level run, or an event that is published.
type Command struct {
	// At is the time since the start of the run.
	At int64
	// Kind is event, signal, approve, reject, pause, resume, cancel, terminate or retry. An event
	// is always published. A retry is sent only to a finished run, and the other commands only to
	// an unfinished one.
	Kind string
	// Name depends on Kind. It is the event's type, the name of the signal, the step to approve or
	// reject, or the step to retry from.
	Name string
	// Value is the event's data, the signal's payload or the approver.
	Value string
	// Subject is the event's subject.
	Subject string
}

// Workflow is a definition. Its input has one string field, p.
type Workflow struct {
	Name, OnFailure string
	Timeout         int64
	Steps, Finally  []*Step
	Output          *Expr
}

// Step is a step of any kind. The fields correspond to docs/reference/workflow-syntax.md.
type Step struct {
	// Kind is the keyword of the step's type. A parallel step in race mode has the kind "race",
	// and a wait for an event has the kind "event".
	ID, Kind string
	// Needs lists the IDs of the steps that this step depends on. If it is nil, the step depends on
	// the previous step.
	Needs []string
	If    *Expr
	// Continue is "on_error: continue".
	Continue bool
	// Returns is set if the output of a job or call must match validOutputPattern.
	Returns bool
	// Value depends on the step's kind. It is the payload of a job, call or request, the input.p of
	// a child workflow, the signal name of a wait, the data of emit, or the value of set or succeed.
	Value *Expr
	// EventTypes and Subject describe the event that the step emits, or the events that it accepts.
	// Subject is optional.
	EventTypes []string
	Subject    *Expr
	// Lists holds the nested lists of steps. A group has its main steps and its "else" steps. A
	// switch or parallel step has one list for each branch.
	Lists [][]*Step
	// Cases holds the conditions of a switch, one for each entry in Lists. If Lists has an extra
	// entry, that is the else branch.
	Cases []*Expr
	Child *Workflow
	// ErrorKind is the kind of the error that a fail step raises.
	ErrorKind string
	// Delay is the duration of a delay step, or the time from the start of an until step to its
	// timestamp.
	Delay, Timeout int64
	OnTimeout      string

	Foreach    *Foreach
	Repeat     *Repeat
	Retry      *Retry
	Catch      []*CatchHandler
	Finally    []*Step
	Compensate *Compensation
}

// validOutputPattern matches three quarters of the outputs of jobs and calls.
var validOutputPattern = regexp.MustCompile("^[^0-3]")

// Foreach holds the fields of a loop over a list.
type Foreach struct {
	Items           *Expr
	Limit, Tolerate int
	// Batch is set if the loop is an "agents" step. Its items are [Agents], and Items and Limit are not used.
	Batch []int
	// Between is the job that runs between two batches, or nil.
	Between *Step
}

// Repeat is a step's repeat field. Max is zero for an unlimited loop.
type Repeat struct {
	Until   *Expr
	Delay   int64
	Max     int
	Initial any
}

// Retry is a retry policy with a fixed backoff.
type Retry struct {
	Attempts   int
	Delay      int64
	On, Except []string
}

// CatchHandler is one entry of a step's catch field.
type CatchHandler struct {
	On    []string
	If    *Expr
	Steps []*Step
}

// Compensation is a job that rolls a step back.
type Compensation struct {
	With   *Expr
	Always bool
}

// needs returns the IDs of the steps that list[i] waits for.
func needs(list []*Step, i int) []string {
	if list[i].Needs == nil && i > 0 {
		return []string{list[i-1].ID}
	}
	return list[i].Needs
}

// copiesNestedSteps reports whether each execution of s has its own copy of the nested steps.
func (s *Step) copiesNestedSteps() bool { return s.Foreach != nil || s.Repeat != nil || s.Retry != nil }

// isRequest reports whether s sends a call or an HTTP request.
func (s *Step) isRequest() bool { return s.Kind == "call" || s.Kind == "notify" }

// isWait reports whether s waits for a signal, an event or an approval. The timeout of such a step
// belongs to the wait itself.
func (s *Step) isWait() bool { return s.Kind == "wait" || s.Kind == "event" || s.Kind == "approval" }

// nestedLists returns the lists directly inside s, including its handlers and its finally steps.
func (s *Step) nestedLists() [][]*Step {
	lists := slices.Clone(s.Lists)
	for _, h := range s.Catch {
		lists = append(lists, h.Steps)
	}
	if s.Finally != nil {
		lists = append(lists, s.Finally)
	}
	return lists
}

// allSteps returns the steps of the lists at every depth, without entering child workflows.
func allSteps(lists ...[]*Step) (steps []*Step) {
	for _, s := range slices.Concat(lists...) {
		steps = append(steps, s)
		steps = append(steps, allSteps(s.nestedLists()...)...)
	}
	return steps
}

// WithDescendants returns w and all its descendants, with each child before its parent.
func (w *Workflow) WithDescendants() (workflows []*Workflow) {
	for _, s := range allSteps(w.Steps, w.Finally) {
		if s.Child != nil {
			workflows = append(workflows, s.Child.WithDescendants()...)
		}
	}
	return append(workflows, w)
}

// Error is the error of a job, step or run.
type Error struct {
	Kind, Step           string
	ExitCode, HTTPStatus int
}

// matches reports whether e matches one of the patterns.
func (e *Error) matches(patterns []string) bool {
	names := []string{
		e.Kind,
		fmt.Sprint("exit:", e.ExitCode),
		fmt.Sprint("http:", e.HTTPStatus),
		fmt.Sprint("http:", e.HTTPStatus/100, "xx"),
	}
	return slices.ContainsFunc(patterns, func(pattern string) bool { return slices.Contains(names, pattern) })
}

// Outcome is the result of a job or call. Error is nil if the work completes.
type Outcome struct {
	Duration int64
	Output   string
	Error    *Error
}

var workErrors = []Error{{Kind: "red"}, {Kind: "blue"}, {Kind: "exit", ExitCode: 75}, {Kind: "http", HTTPStatus: 503}}

// SimulateOutcome returns the simulated outcome of a job or call. The outcome depends on the payload and on
// n, which counts the executions with that payload. The payload must be in the format that
// [CanonicalJSON] returns.
//
// Concurrent jobs and calls always have different payloads, so their outcomes do not depend on the
// order in which they start.
func (p *Program) SimulateOutcome(payload string, n int) Outcome {
	sum := sha256.Sum256(fmt.Append(nil, p.Seed, payload, n))
	// draw derives a number below limit from the i-th four bytes of the hash, so the draws are independent.
	draw := func(i, limit int) int { return int(binary.BigEndian.Uint32(sum[4*i:]) % uint32(limit)) }
	outcome := Outcome{Duration: int64(1 + draw(0, 10_000)), Output: fmt.Sprintf("%x", sum[30:])}

	failPercent := p.FailPercent
	if isCompensation(payload) {
		failPercent = max(failPercent, p.CompensationFailPercent)
	}
	if draw(1, 100) < failPercent {
		outcome.Error = new(workErrors[draw(2, len(workErrors))])
	}
	return outcome
}

// isCompensation recognizes a compensation by its payload, a list whose first element starts with "undo".
func isCompensation(payload string) bool { return strings.HasPrefix(payload, `["undo`) }

// CanonicalJSON returns JSON text with sorted keys and without spaces. Empty text counts as null.
// Events are reduced to their type and data, because their IDs and timestamps vary. The result of a
// rollout's target is reduced to its output and whether it succeeded.
func CanonicalJSON(text []byte) string {
	var v any
	if len(text) > 0 && json.Unmarshal(text, &v) != nil {
		return "invalid JSON: " + string(text)
	}
	stripMetadata(v)
	return encode(v)
}

func stripMetadata(v any) {
	switch v := v.(type) {
	case []any:
		for _, element := range v {
			stripMetadata(element)
		}
	case map[string]any:
		if v["subject"] != nil { // an event
			maps.DeleteFunc(v, func(key string, _ any) bool { return key != "type" && key != "data" })
		}
		if v["state"] != nil { // the result of a rollout's target
			v["succeeded"] = v["state"] == "succeeded"
			delete(v, "state")
			delete(v, "error")
		}
		for _, field := range v {
			stripMetadata(field)
		}
	}
}

func encode(v any) string {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(text)
}
