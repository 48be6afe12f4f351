package treetest

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

const (
	// JobType is the type of every job in a tree.
	JobType = "conformance.steps"
	// MaxAttempts is high enough that no job fails because of interruptions.
	MaxAttempts = 100
	// Never is the name of a signal that is never sent.
	Never = "never"
	// Workflow is the name of WorkflowSource, which runs its input as a job and returns the job's result.
	Workflow       = "tree"
	WorkflowSource = `{"workflow": "tree", "steps": [{"id": "job", "job": "conformance.steps", "with": "${{ input }}", "max_attempts": 100}], "output": "${{ steps.job.output }}"}`
)

// Program is the payload of a job. It has at least one step, and step names are unique across trees.
type Program struct {
	Steps []Step `json:"steps"`
}

// Name identifies the program by the name of its first step.
func (p Program) Name() string { return p.Steps[0].Name }

// Step is one durable step. TimeoutMS may be set only on an invoke or map that would otherwise never finish,
// and a wait may have MS only if its signal is Never.
type Step struct {
	Name      string  `json:"name"`
	Invoke    *Child  `json:"invoke,omitempty"`
	Map       []Child `json:"map,omitzero"`
	Race      []Child `json:"race,omitempty"`
	Detach    *Child  `json:"detach,omitempty"`
	Settled   bool    `json:"settled,omitempty"`
	Catch     bool    `json:"catch,omitempty"`
	TimeoutMS int     `json:"timeout_ms,omitempty"`
	Abort     string  `json:"abort,omitempty"`
	Signal    string  `json:"signal,omitempty"`
	MS        int     `json:"ms,omitempty"`
	Value     string  `json:"value,omitempty"`
}

// Child is the submission of a job in a tree.
type Child struct {
	Type        string  `json:"type"`
	Payload     Program `json:"payload"`
	Queue       string  `json:"queue,omitempty"`
	MaxAttempts int     `json:"max_attempts,omitempty"`
	// InWorkflow makes the child a run of Workflow, with Payload as its input.
	InWorkflow bool `json:"-"`
}

// MarshalJSON implements json.Marshaler.
func (c Child) MarshalJSON() ([]byte, error) {
	if c.InWorkflow {
		return json.Marshal(map[string]any{"workflow": Workflow, "input": c.Payload})
	}
	type plain Child
	return json.Marshal(plain(c))
}

// Children returns the step's children in input order.
func (s *Step) Children() []Child {
	if c := cmp.Or(s.Invoke, s.Detach); c != nil {
		return []Child{*c}
	}
	return slices.Concat(s.Map, s.Race)
}

// Signals returns the names of the signals that j needs now. Send each with its name, as a JSON string,
// for the payload. Duplicates are harmless.
func Signals(j *job.Job) (names []string) {
	if j.Steps == nil {
		return nil
	}
	for _, w := range j.Steps.Waits {
		sent := slices.ContainsFunc(j.Steps.Signals, func(s job.Signal) bool { return s.Name == w.Signal })
		if w.Signal != "" && w.Signal != Never && !sent {
			names = append(names, w.Signal)
		}
	}
	return names
}

// An ending is how a program or step ends unless it is cancelled. It does not depend on timing.
type ending int

const (
	succeeds ending = iota
	fails
	hangs
)

func (p Program) ending() ending {
	for _, s := range p.Steps {
		end := s.ending()
		isUncaughtFailure := end == fails && !s.Catch
		if end == hangs || isUncaughtFailure {
			return end
		}
	}
	return succeeds
}

// ending ignores s.Catch.
func (s *Step) ending() ending {
	hasChildThat := map[ending]bool{}
	for _, c := range s.Children() {
		hasChildThat[c.Payload.ending()] = true
	}

	switch {
	case s.Detach != nil, s.Race != nil && hasChildThat[succeeds]:
		return succeeds
	case s.Abort != "", s.TimeoutMS > 0:
		return fails
	case hasChildThat[hangs], s.Signal == Never && s.MS == 0:
		return hangs
	case hasChildThat[fails] && !s.Settled:
		return fails
	}
	return succeeds
}
