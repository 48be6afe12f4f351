package client

import (
	"bytes"
	"context"
	"io"
	"iter"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func workflowPath(name string) string { return "/v1/workflows/" + url.PathEscape(name) }

// withDefinitionBody sets the request body to the unmodified source of a workflow definition.
func withDefinitionBody(r request, source []byte) request {
	if r.header == nil {
		r.header = http.Header{}
	}
	r.header.Set("Content-Type", "application/yaml")
	r.openBody = func() io.Reader { return bytes.NewReader(source) }
	r.bodySize = int64(len(source))
	return r
}

// Put stores a definition, in YAML or JSON, as the next version of a workflow. Sending the
// same text again has no effect. If the definition is invalid, the returned error is an [*Error]
// whose Errors field lists the problems.
func (s *WorkflowsService) Put(ctx context.Context, name string, source []byte, when Precondition) (*api.Workflow, error) {
	r := put(workflowPath(name), nil).onlyIf(when)
	return fetch[api.Workflow](ctx, s.client, withDefinitionBody(r, source))
}

// Validate checks a YAML or JSON workflow definition without storing it. The returned
// WorkflowValidation lists any problems in the definition.
func (s *WorkflowsService) Validate(ctx context.Context, source []byte) (*api.WorkflowValidation, error) {
	r := post("/v1/workflows/validate", nil)
	return fetch[api.WorkflowValidation](ctx, s.client, withDefinitionBody(r, source))
}

// Get returns the named workflow, including the requested version of its definition. Version 0
// means the latest version.
func (s *WorkflowsService) Get(ctx context.Context, name string, version int) (*api.Workflow, error) {
	r := get(workflowPath(name), params{"version": version}.encode())
	return fetch[api.Workflow](ctx, s.client, r)
}

// Versions returns the versions of a workflow, newest first, without their source text.
func (s *WorkflowsService) Versions(ctx context.Context, name string) ([]*job.WorkflowVersion, error) {
	r := get(workflowPath(name)+"/versions", nil)
	return fetchAll(ctx, s.client, r, func(p *api.WorkflowVersions) ([]*job.WorkflowVersion, string) {
		return p.Versions, p.NextCursor
	})
}

// Diff returns a unified diff between two versions of a workflow. If newer is 0, it is the
// latest version. If older is 0, it is the version before newer.
func (s *WorkflowsService) Diff(ctx context.Context, name string, older, newer int) (*api.WorkflowDiff, error) {
	r := get(workflowPath(name)+"/diff", params{"from": older, "to": newer}.encode())
	return fetch[api.WorkflowDiff](ctx, s.client, r)
}

// Delete deletes a workflow and all of its versions. It fails if the workflow has
// unfinished runs.
func (s *WorkflowsService) Delete(ctx context.Context, name string, when Precondition) error {
	return s.client.do(ctx, del(workflowPath(name)).onlyIf(when), nil)
}

// List returns an iterator over all workflows, sorted by name. It fetches pages as needed and
// stops after yielding an error.
func (s *WorkflowsService) List(ctx context.Context) iter.Seq2[*api.Workflow, error] {
	r := get("/v1/workflows", nil)
	return paginate(ctx, s.client, r, noLimit, defaultPageSize, func(l *api.WorkflowList) ([]*api.Workflow, string) {
		return l.Workflows, l.NextCursor
	})
}
