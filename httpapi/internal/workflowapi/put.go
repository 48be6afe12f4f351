package workflowapi

import (
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
)

// maxFetchedBytes leaves room for the escaped source, the step graph and the input schema of a fetched workflow.
const maxFetchedBytes = 6 * job.MaxDefinitionBytes

// putSchema documents the body of PUT /v1/workflows/{name}.
type putSchema struct{}

// Schema implements huma.SchemaProvider. One open object describes both forms of the body, because
// OpenAPI Generator turns their union into Java code that does not compile.
func (putSchema) Schema(r huma.Registry) *huma.Schema {
	ref := r.Schema(reflect.TypeFor[api.WorkflowRequest](), true, "")
	body := r.SchemaFromRef(ref.Ref)
	body.Description = definitionSchema{}.Schema(r).Description + " Send either the definition itself, or an object that has it in the source field."
	body.Required = nil
	body.AdditionalProperties = true
	return ref
}

func (h *Handler) putWorkflow(x *rest.Exchange) (*api.Workflow, error) {
	limit := int64(job.MaxDefinitionBytes)
	media, _ := rest.CheckContentType(x.Request, definitionMediaTypes...) // ReadBytes repeats the check
	if media == rest.MediaJSON && !x.DefinitionOnly {
		limit = maxFetchedBytes
	}
	body, _, err := x.ReadBytes(limit, definitionMediaTypes...)
	if err != nil {
		return nil, err
	}

	if object := jsonscan.Trim(body); hasSource(object) {
		return rest.Put(x, object, backend.Latest(h.Backend, h.getWorkflow), h.putSource)
	}
	return h.saveWorkflow(x, body, "")
}

// hasSource distinguishes an api.WorkflowRequest from a bare definition, which has no such field.
func hasSource(body []byte) bool {
	if !job.JSON(body).Valid() || body[0] != '{' {
		return false
	}
	for key := range jsonscan.Members(body) {
		if string(key) == `"source"` {
			return true
		}
	}
	return false
}

func (h *Handler) putSource(x *rest.Exchange, body rest.Body[api.WorkflowRequest]) (*api.Workflow, error) {
	var req api.WorkflowRequest
	fields := rest.Fields{rest.StringField("source", &req.Source), rest.StringField("run_as", &req.RunAs)}
	if err := body.Decode(fields); err != nil {
		return nil, err
	}
	return h.saveWorkflow(x, []byte(req.Source), req.RunAs)
}
