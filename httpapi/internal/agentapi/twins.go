package agentapi

import (
	"cmp"
	"net/http"
	"reflect"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/validate"
)

// twinStateSchema describes a twin's desired or reported state in the OpenAPI document.
type twinStateSchema struct{}

// Schema implements huma.SchemaProvider.
func (twinStateSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type:                 huma.TypeObject,
		AdditionalProperties: true,
		Description:          "Any JSON object of up to 32 KiB. Null fields are not stored.",
		Examples:             []any{map[string]any{"fan": map[string]any{"speed": 3}}},
	}
}

// TwinResource returns the routes and documentation for twins.
func (h *Handler) TwinResource() rest.Resource {
	return rest.Resource{
		Tag:    "twins",
		Doc:    "Manage the desired and reported state of agents. Twins remain available while their agents are offline.",
		Routes: h.twinRoutes(),
	}
}

func (h *Handler) twinRoutes() []rest.Route {
	routes := []rest.Route{
		{
			Pattern:     "GET /v1/twins",
			OperationID: "listTwins",
			Permission:  access.View,
			Summary:     "List twins",
			Params: []rest.Param{{
				Name:      "differs",
				Kind:      "boolean",
				NoDefault: true,
				Doc: "If true, return only twins that have not converged. " +
					"If false, return only twins that have converged.",
			}},
			Paged:       true,
			Returns:     "A page of twins without their state documents, sorted by agent ID. The Link header with rel=next points to the next page.",
			CurlExample: `"$ORRERY/v1/twins?differs=true"`,
			Handler:     rest.Out(h.listTwins),
		},
		{
			Pattern:     "PATCH /v1/twins",
			OperationID: "patchTwins",
			Permission:  access.Operate,
			Summary:     "Update the desired state of multiple agents",
			Description: "Applies a JSON merge patch to the desired state of every agent that currently matches the selector. " +
				"Use id=* to match all known agents. Twins are updated in batches of up to 100, and each batch is atomic. " +
				"You can safely retry the request, because twins that already have the patched values do not change.",
			Params: []rest.Param{
				requiredSelectorParam(),
				{Name: "dry_run", Kind: "boolean", Doc: "Return the matching agents without changing their twins."},
			},
			RequestBodyType: reflect.TypeFor[twinStateSchema](),
			Returns:         "The matching agents and the number of twins that changed.",
			CurlExample:     `-X PATCH "$ORRERY/v1/twins?selector=env=prod" --json '{"fan":{"speed":3}}'`,
			Handler:         h.bulkAgentActionHandler(h.decodeDesiredStatePatch, MaxTwinsPerCommand),
		},
		{
			Pattern:     "GET /v1/agents/{id}/twin",
			OperationID: "getTwin",
			Permission:  access.View,
			Summary:     "Get an agent's twin",
			Cacheable:   true,
			Returns:     "The twin. The ETag starts with the version of the desired state.",
			CurlExample: `$ORRERY/v1/agents/pump-7/twin`,
			Handler:     rest.Out(h.getTwin),
		},
		{
			Pattern:     "DELETE /v1/agents/{id}/twin",
			OperationID: "deleteTwin",
			Permission:  access.Operate,
			Summary:     "Delete an agent's twin",
			Description: "Deletes the desired and reported state. The agent itself is not affected, and its next report creates a new twin.",
			Returns:     "The twin was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/agents/pump-7/twin`,
			Handler:     rest.Do(h.deleteTwin),
		},
	}
	for _, side := range []model.TwinSide{model.TwinDesired, model.TwinReported} {
		routes = append(routes, h.twinStateRoutes(side)...)
	}
	return routes
}

// twinStateRoutes returns the PATCH and PUT routes for the desired or the reported state.
func (h *Handler) twinStateRoutes(side model.TwinSide) []rest.Route {
	path := "/v1/agents/{id}/twin/" + side.String()
	name := "Desired"
	subject := "an agent's desired state"
	doc := "The state is stored even if the agent is offline or has never connected. A connected agent receives it immediately."
	if side == model.TwinReported {
		name, subject = "Reported", "an agent's reported state"
		doc = "Agents normally report state over their WebSocket connection. Use this endpoint for agents that have no WebSocket connection."
	}

	route := func(method, summary, description string) rest.Route {
		return rest.Route{
			Pattern:     method + " " + path,
			OperationID: strings.ToLower(method) + name,
			Permission:  access.Operate,
			Summary:     summary + subject,
			Description: description + doc,
			Params:      []rest.Param{rest.CreateOnlyParam},
			Revision: func(x *rest.Exchange) uint64 {
				return cmp.Or(h.Machine.Twin(x.Key()), new(model.Twin)).Side(side).Version
			},
			Returns:     "The updated twin. The ETag starts with the version of the state that you updated.",
			CurlExample: "-X " + method + " $ORRERY/v1/agents/pump-7/twin/" + side.String() + ` --json '{"fan":{"speed":3}}'`,
			Handler: rest.InOut(func(x *rest.Exchange, body rest.Body[twinStateSchema]) (*api.Twin, error) {
				return h.updateTwin(x, body.RawJSON, side)
			}),
		}
	}

	return []rest.Route{
		route(http.MethodPatch, "Update ", "Applies a JSON merge patch (RFC 7396). Only the fields in the patch change, and null removes a field. "+
			"Concurrent patches to different fields do not overwrite each other. "),
		route(http.MethodPut, "Replace ", ""),
	}
}

func (h *Handler) listTwins(x *rest.Exchange) (*api.TwinList, error) {
	isFiltered := x.Query.Values.Has("differs")
	differs := x.Query.Boolean("differs", false)
	twins, next := rest.List(x, "twins", h.Machine.Twins(), func(t *model.Twin) (string, bool) {
		isListed := t.Namespace == x.Namespace && (!isFiltered || differs == (t.Difference() != nil))
		return t.Agent, isListed
	}, twinSummary)
	return &api.TwinList{Twins: twins, NextCursor: next}, nil
}

func (h *Handler) getTwin(x *rest.Exchange) (*api.Twin, error) {
	return h.twinView(x, model.TwinDesired)
}

// MaxTwinsPerCommand limits the number of twins that one command patches, so that the command does
// not block the state machine for long. The state machine merges the patch into each twin in turn.
// For the largest documents, each merge takes milliseconds.
const MaxTwinsPerCommand = 100

// decodeDesiredStatePatch decodes a patch to the desired state of multiple agents.
func (h *Handler) decodeDesiredStatePatch(x *rest.Exchange) (agentCommand, error) {
	body, err := x.ReadJSON()
	if err != nil {
		return nil, err
	}
	patch, err := decodeTwinState(body)
	return func(ids []string) command.Command {
		c := &command.ChangeTwin{Side: model.TwinDesired, Patch: patch}
		for _, id := range ids {
			c.Agents = append(c.Agents, model.Key(id))
		}
		return c
	}, err
}

func (h *Handler) deleteTwin(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteTwin{Agent: x.Key()}, nil)
}

func twinSummary(t *model.Twin) api.TwinSummary {
	return api.TwinSummary{
		Agent:           t.Agent,
		DesiredVersion:  t.Desired.Version,
		ReportedVersion: t.Reported.Version,
		ObservedVersion: t.ObservedVersion,
		Differs:         t.Difference() != nil,
		Error:           t.Error,
		UpdatedAt:       max(t.Desired.UpdatedAt, t.Reported.UpdatedAt),
	}
}

// twinView returns the agent's twin. The ETag holds the version of the given side.
func (h *Handler) twinView(x *rest.Exchange, side model.TwinSide) (*api.Twin, error) {
	t := h.Machine.Twin(x.Key())
	if t == nil {
		return nil, fsm.ErrNoTwin(x.Name)
	}
	x.SetETagRevision(t.Side(side).Version)
	return &api.Twin{Twin: *t.Public(), Difference: t.Difference()}, nil
}

// updateTwin replaces or patches the desired or the reported state.
func (h *Handler) updateTwin(x *rest.Exchange, body rest.RawJSON, side model.TwinSide) (*api.Twin, error) {
	patch, err := decodeTwinState(body)
	if err != nil {
		return nil, err
	}

	cmd := &command.ChangeTwin{
		Agents:       []model.Key{x.Key()},
		Side:         side,
		Patch:        patch,
		Replace:      x.Route.Method == http.MethodPut,
		Precondition: x.Precondition,
	}
	if err := h.Commit(x, cmd, nil); err != nil {
		return nil, err
	}
	return h.twinView(x, side)
}

// decodeTwinState validates a complete twin state or a patch.
func decodeTwinState(body []byte) (job.JSON, error) {
	if problem := validate.TwinState(body); problem != "" {
		return nil, rest.BadRequest("invalid_twin", "twin state %s", problem)
	}
	return body, nil
}
