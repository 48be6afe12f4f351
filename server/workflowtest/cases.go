package workflowtest

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"go.yaml.in/yaml/v3"
)

// CaseFile is the content of a YAML test file, such as deploy.test.yaml.
type CaseFile struct {
	// Workflow is the path of the workflow definition, relative to the test file. It defaults to
	// the test file's name without ".test", such as deploy.yaml for deploy.test.yaml.
	Workflow string `yaml:"workflow"`
	// ChildWorkflows are the paths of the workflows that steps start as child runs, relative to the
	// test file.
	ChildWorkflows []string `yaml:"child_workflows"`
	Cases          []Case   `yaml:"cases"`
}

// Case is one test case: a run's input, the simulated results of its steps, and the expected
// outcome.
type Case struct {
	Name  string `yaml:"name"`
	Input any    `yaml:"input"`
	// Schedule and ScheduledAt simulate a run that a schedule started. They are the schedule's name
	// and the planned time of the tick.
	Schedule    string   `yaml:"schedule"`
	ScheduledAt job.Time `yaml:"scheduled_at"`
	// Agents are the IDs of the connected agents. Every selector matches all of them.
	Agents []string `yaml:"agents"`
	// AgentLabels holds the labels of those agents, by ID.
	AgentLabels map[string]map[string]string `yaml:"agent_labels"`
	// Stubs holds the simulated results of jobs, calls and HTTP requests. To find a stub, the test
	// tries these keys in order:
	//   - The step ID with an item number, such as install[2].
	//   - The plain step ID.
	//   - The job type, call type or URL.
	//
	// If no key matches, the work completes after one second with no output.
	Stubs map[string]Stubs `yaml:"stubs"`
	// Commands are the signals, votes, events and control commands to send to the run.
	Commands []Command   `yaml:"commands"`
	Want     Expectation `yaml:"want"`
}

// Stubs is a sequence of results for successive executions. The last stub is reused when the
// sequence runs out.
type Stubs []Stub

// Stub is the simulated result of a job, call or HTTP request.
type Stub struct {
	Output any `yaml:"output"`
	// If Echo is true, the stub returns the work's payload as its output and ignores Output.
	Echo bool `yaml:"echo"`
	// Fail, if set, makes the work fail with this error message. For a job, it simulates the final
	// failure, so the job's own retry policy does not apply.
	Fail string `yaml:"fail"`
	// Kind, ExitCode and HTTPStatus describe the error for catch and retry. Setting any of them makes
	// the work fail, even without Fail. Kind defaults to "stub".
	Kind       string `yaml:"kind"`
	ExitCode   int    `yaml:"exit_code"`
	HTTPStatus int    `yaml:"http_status"`
	// Duration is the simulated execution time, one second by default. If Hangs is set, the work
	// runs until it is cancelled.
	Duration job.Duration `yaml:"duration"`
	Hangs    bool         `yaml:"hangs"`
}

// UnmarshalYAML accepts either a single stub or a list of stubs.
func (s *Stubs) UnmarshalYAML(n *yaml.Node) error {
	if n.Kind == yaml.SequenceNode {
		return yamldoc.Decode(n, (*[]Stub)(s))
	}
	var stub Stub
	err := yamldoc.Decode(n, &stub)
	*s = Stubs{stub}
	return err
}

// Command is a message to send to the run. Set exactly one of Signal, Approve, Reject, Event,
// Pause, Resume, Cancel and Retry.
type Command struct {
	Signal string `yaml:"signal"`
	// Approve and Reject each hold the ID of the approval step to vote on. If the step is inside a
	// loop, the vote is sent to every iteration. To vote in a single iteration, append its number.
	// For example, review[2] selects the second iteration.
	Approve string `yaml:"approve"`
	Reject  string `yaml:"reject"`
	Event   any    `yaml:"event"`
	Pause   bool   `yaml:"pause"`
	Resume  bool   `yaml:"resume"`
	Cancel  bool   `yaml:"cancel"`
	Retry   bool   `yaml:"retry"`
	// From is the ID of the step from which a retry starts, as in "orrery run retry --from".
	From string `yaml:"from"`

	// At is the delay before the command is sent. The delay starts at one of these points:
	//   - By default, at the start of the run.
	//   - If After is set to a step ID, when that step starts. A step inside a loop starts several
	//     times, and the first start is used. To select an iteration, write install[2], for example.
	//   - For Approve and Reject, when the approval step starts waiting. Leave After empty.
	At    job.Duration `yaml:"at"`
	After string       `yaml:"after"`

	// Payload is the payload of a signal, or the form data submitted with an approval.
	Payload any    `yaml:"payload"`
	By      string `yaml:"by"`
	Reason  string `yaml:"reason"`
}

// Expectation is the expected outcome of a run. Fields that are not set are not checked. To expect
// the input to be rejected, set State to "rejected".
type Expectation struct {
	State  string `yaml:"state"`
	Output any    `yaml:"output"`
	// Error is a substring of the expected error message.
	Error string `yaml:"error"`
	// Steps maps step IDs to their expected states. Use "none" for a step that has not started.
	Steps map[string]string `yaml:"steps"`
	// Order lists steps and loop items in the order in which they are expected to start. List every
	// step or item that starts a job, child run, call or HTTP request, and no others.
	Order []string `yaml:"order"`
	// Duration is the expected simulated duration of the run.
	Duration job.Duration `yaml:"duration"`
	// Explain is text that must appear in the run's status description, which [Simulator.Explain]
	// returns. Use it to check why a run is still waiting.
	Explain string `yaml:"explain"`
}

// Result is the outcome of one case.
type Result struct {
	Name string
	// Failures describes each expectation that was not met. It is empty if the case passed.
	Failures []string
	// Run is the final state of the workflow run, or nil if the input was rejected. Started lists
	// each step or loop item that started a job, child run, call or HTTP request. The list includes
	// the steps of child runs.
	Run     *job.Run
	Started []StartedStep
}

// Options configures how workflow definitions are parsed. The zero value is valid.
type Options struct {
	// Submission is an optional function that validates and decodes a step's job definition. It
	// receives the job's fields as a JSON object.
	Submission func(raw []byte) (*Template, []job.FieldError)
}

// Load reads a test file and parses the workflows that it refers to. It returns the file, the
// workflow under test, and all loaded workflows by name. If a definition is invalid, the error
// lists its problems with their positions.
func Load(path string, options Options) (file *CaseFile, definition *Definition, others map[string]*Definition, err error) {
	text, err := textfile.Read(path, textfile.MaxBytes)
	if err != nil {
		return nil, nil, nil, err
	}

	file = new(CaseFile)
	if err := yamldoc.Unmarshal(text, file); err != nil {
		if isDefinition(text) {
			ext := filepath.Ext(path)
			return nil, nil, nil, fmt.Errorf("%s is a workflow definition, but a test file is expected, such as %s.test%s",
				path, strings.TrimSuffix(path, ext), ext)
		}
		return nil, nil, nil, fmt.Errorf("%s: %w", path, err)
	}
	if file.Workflow == "" {
		file.Workflow = strings.Replace(filepath.Base(path), ".test.", ".", 1)
	}

	definition, err = loadDefinition(filepath.Join(filepath.Dir(path), file.Workflow), options)
	if err != nil {
		return nil, nil, nil, err
	}

	others = map[string]*Definition{definition.Name: definition}
	for _, name := range file.ChildWorkflows {
		other, err := loadDefinition(filepath.Join(filepath.Dir(path), name), options)
		if err != nil {
			return nil, nil, nil, err
		}
		others[other.Name] = other
	}
	return file, definition, others, nil
}

// loadDefinition reads and parses a workflow. Its error lists the problems with their positions.
func loadDefinition(path string, options Options) (*Definition, error) {
	text, err := textfile.Read(path, textfile.MaxBytes)
	if err != nil {
		return nil, err
	}

	definition, problems := Parse(text, options)
	var errs []error
	for _, p := range problems {
		errs = append(errs, fmt.Errorf("%s:%d:%d: %s", path, p.Line, p.Column, p.Message))
	}
	return definition, errors.Join(errs...)
}

// RunFile runs all cases in a test file. It returns an error only if the file or its workflows
// cannot be loaded. Failed expectations are reported in the results.
func RunFile(path string, options Options) ([]Result, error) {
	file, definition, others, err := Load(path, options)
	if err != nil {
		return nil, err
	}
	results := make([]Result, 0, len(file.Cases))
	for i := range file.Cases {
		results = append(results, file.Cases[i].Run(definition, others))
	}
	return results, nil
}

// T is the subset of *testing.T that [Test] uses.
type T interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Test runs all cases in a test file and reports their failures to t.
func Test(t T, path string) {
	t.Helper()
	results, err := RunFile(path, Options{})
	if err != nil {
		t.Fatalf("%v", err)
	}
	for _, r := range results {
		for _, failure := range r.Failures {
			t.Errorf("%s: %s", r.Name, failure)
		}
	}
}

// toJSON encodes a value that was decoded from YAML as JSON. If v is nil, it returns nil.
func toJSON(v any) job.JSON {
	if v == nil {
		return nil
	}
	text, _ := jsonvalue.Encode(v) // Case.Run has checked the value
	return text
}

// isDefinition reports whether text looks like a workflow definition rather than a test file.
func isDefinition(text []byte) bool {
	var fields map[string]any
	return yamldoc.Unmarshal(text, &fields) == nil && fields["steps"] != nil && fields["cases"] == nil
}
