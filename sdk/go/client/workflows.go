package client

import (
	"bytes"
	"context"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
)

// Workflow is a workflow with one of its definitions.
type Workflow struct {
	job.Workflow
	// Source is the definition as it was given, YAML or JSON. Lists leave it out, and what follows.
	Source string `json:"source,omitempty"`
	// Input is the JSON Schema of the input; nil when none is declared.
	Input job.JSON       `json:"input,omitempty"`
	Steps []WorkflowStep `json:"steps,omitempty"`
}

// WorkflowStep is one step in the graph of a definition.
type WorkflowStep struct {
	ID string `json:"id"`
	// Kind is the word that makes the step what it is, such as "job" or "parallel", and Name says
	// what it does: the type of the job, the workflow, the signal.
	Kind string `json:"kind"`
	Name string `json:"name,omitempty"`
	// Needs are the steps for which it waits.
	Needs []string `json:"needs,omitempty"`
	// Within is the step that it is a part of, Branch which part; "" is none.
	Within string `json:"within,omitempty"`
	Branch string `json:"branch,omitempty"`
	// Each means that it is done for many items, Undo that it can be undone, Finally that it is done last,
	// whatever became of the run.
	Each    bool `json:"each,omitempty"`
	Undo    bool `json:"undo,omitempty"`
	Finally bool `json:"finally,omitempty"`
	// Signal is the one for which the step waits; "" for none.
	Signal string `json:"signal,omitempty"`
	// Approval is what the step asks people for; nil for others.
	Approval *Approval `json:"approval,omitempty"`
}

// Approval is what a step asks people for.
type Approval struct {
	// By are the names of the tokens that may answer, Roles the roles; without both it is everybody who
	// may submit.
	By    []string `json:"by,omitempty"`
	Roles []string `json:"roles,omitempty"`
	// Count is how many have to approve.
	Count int `json:"count"`
	// Form is the JSON Schema of what is to be filled in; nil for nothing.
	Form job.JSON `json:"form,omitempty"`
}

// WorkflowCheck is what can be said of a definition.
type WorkflowCheck struct {
	Valid    bool              `json:"valid"`
	Problems []WorkflowProblem `json:"problems"`
	// Steps and Input are those of a valid one, as in Workflow.
	Steps []WorkflowStep `json:"steps,omitempty"`
	Input job.JSON       `json:"input,omitempty"`
}

// WorkflowProblem is something that is wrong with a definition.
type WorkflowProblem struct {
	// Line and Column count from 1; zero is unknown.
	Line    int    `json:"line"`
	Column  int    `json:"column"`
	Path    string `json:"path,omitempty"`
	Message string `json:"message"`
}

func workflowPath(name string) string { return "/v1/workflows/" + url.PathEscape(name) }

// withDefinitionBody sends a definition as it is.
func withDefinitionBody(r request, source []byte) request {
	if r.header == nil {
		r.header = http.Header{}
	}
	r.header.Set("Content-Type", "application/yaml")
	r.openBody, r.bodySize, r.idempotent = func() io.Reader { return bytes.NewReader(source) }, int64(len(source)), true
	return r
}

// PutWorkflow sets the definition of a workflow, in YAML or JSON. It becomes the next version; the same
// text again changes nothing. What is wrong with it is in the Fields of the *Error.
func (c *Client) PutWorkflow(ctx context.Context, name string, source []byte, when Precondition) (*Workflow, error) {
	return c.requestWorkflow(ctx, withDefinitionBody(request{method: http.MethodPut, path: workflowPath(name), header: when.header()}, source))
}

// CheckWorkflow says what is wrong with a definition, without setting it.
func (c *Client) CheckWorkflow(ctx context.Context, source []byte) (*WorkflowCheck, error) {
	x := new(WorkflowCheck)
	if err := c.call(ctx, withDefinitionBody(request{method: http.MethodPost, path: "/v1/workflows/validate"}, source), x); err != nil {
		return nil, err
	}
	return x, nil
}

// Workflow returns a workflow with one of its definitions; version 0 is the newest.
func (c *Client) Workflow(ctx context.Context, name string, version int) (*Workflow, error) {
	r := request{method: http.MethodGet, path: workflowPath(name), query: url.Values{}}
	if version != 0 {
		r.query.Set("version", strconv.Itoa(version))
	}
	return c.requestWorkflow(ctx, r)
}

func (c *Client) requestWorkflow(ctx context.Context, r request) (*Workflow, error) {
	w := new(Workflow)
	if err := c.call(ctx, r, w); err != nil {
		return nil, err
	}
	return w, nil
}

// WorkflowVersions returns the definitions that a workflow has had, newest first, without their text.
func (c *Client) WorkflowVersions(ctx context.Context, name string) ([]job.WorkflowVersion, error) {
	var x struct {
		Versions []job.WorkflowVersion `json:"versions"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: workflowPath(name) + "/versions"}, &x)
	return x.Versions, err
}

// DeleteWorkflow removes a workflow with all versions. It must have no open runs.
func (c *Client) DeleteWorkflow(ctx context.Context, name string, when Precondition) error {
	return c.call(ctx, request{method: http.MethodDelete, path: workflowPath(name), header: when.header(), idempotent: true}, nil)
}

// Workflows yields all workflows, by name. It ends after the first error.
func (c *Client) Workflows(ctx context.Context) iter.Seq2[*Workflow, error] {
	type page struct {
		Workflows  []*Workflow `json:"workflows"`
		NextCursor string      `json:"next_cursor"`
	}
	return paginate(0, 0, url.Values{}, func(q url.Values) ([]*Workflow, string, error) {
		var p page
		err := c.call(ctx, request{method: http.MethodGet, path: "/v1/workflows", query: q}, &p)
		return p.Workflows, p.NextCursor, err
	})
}
