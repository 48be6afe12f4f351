package client

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api"
)

// CodeInvalidResources is the code of the error that [ResourcesService.Apply] returns for invalid files. The
// pointer of each field error is a location such as "jobs.yaml:12".
const CodeInvalidResources = "invalid_resources"

// applyWait extends the timeout of Apply and Export beyond the node's own time limit.
const applyWait = 5 * time.Minute

// Apply makes the cluster's resources match the files. If any file is invalid, nothing changes. After
// any other error, some changes may have been made, and it is safe to call Apply again.
func (s *ResourcesService) Apply(ctx context.Context, r api.ApplyRequest) (*api.ApplyResult, error) {
	return fetch[api.ApplyResult](ctx, s.client, post("/v1/apply", r).waiting(applyWait).keptAlive())
}

// Schema returns the JSON Schema of a document in a file for [ResourcesService.Apply].
func (s *ResourcesService) Schema(ctx context.Context) (api.JSONObject, error) {
	var schema api.JSONObject
	err := s.client.do(ctx, get("/v1/schemas/resources.json", nil), &schema)
	return schema, err
}

// Export returns the resources of the client's namespace as files for [ResourcesService.Apply]. If all is true,
// it returns those of the whole cluster, which requires the admin role. Secrets and tokens are never
// exported.
func (s *ResourcesService) Export(ctx context.Context, all bool) ([]api.ResourceFile, error) {
	r := get("/v1/export", params{"all": all}.encode()).waiting(applyWait).keptAlive()
	var export api.ResourceExport
	err := s.client.do(ctx, r, &export)
	return export.Files, err
}
