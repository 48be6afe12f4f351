package namespaceapi

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// Handler serves /v1/namespaces.
type Handler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
}

// Resource returns the routes and documentation for namespaces.
func (h *Handler) Resource() rest.Resource {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The namespace.", JSONBodyType: reflect.TypeFor[api.Namespace]()}}
	return rest.Resource{
		Tag: "namespaces", Clusterwide: true,
		Doc: "Manage namespaces, which isolate jobs, queues, schedules and agents from those of other namespaces.",
		Routes: append([]rest.Route{
			{
				Method: http.MethodGet, Path: "/v1/namespaces", OperationID: "listNamespaces", Tag: "namespaces", Permission: access.Authenticated,
				Summary:          "List namespaces",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The namespaces that you may view, with their resource counts. If your role in a namespace is narrowed, you get only its name.", JSONBodyType: reflect.TypeFor[api.NamespaceList]()}},
				CurlExample:      `$ORRERY/v1/namespaces`,
				Handle:           h.listNamespaces,
			},
			{
				Method: http.MethodGet, Path: "/v1/namespaces/{name}", OperationID: "getNamespace", Tag: "namespaces", Permission: access.Authenticated,
				Summary:          "Get a namespace",
				Description:      "Requires the view permission in that namespace.",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound},
				CurlExample: `$ORRERY/v1/namespaces/default`,
				Handle:      rest.WithPathParam(pathNamespace, h.getNamespace),
			},
			{
				Method: http.MethodPut, Path: "/v1/namespaces/{name}", OperationID: "setNamespace", Tag: "namespaces", Permission: access.Admin,
				Summary: "Create or update a namespace",
				Description: "A name consists of up to 63 lowercase letters, digits and hyphens. " +
					"If you omit the description, the existing description is kept.",
				Params:          []rest.Param{rest.RequestIDParam()},
				RequestBodyType: reflect.TypeFor[api.NamespaceRequest](), BodyOptional: true,
				SuccessResponses: append([]rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The namespace was created.", JSONBodyType: reflect.TypeFor[api.Namespace]()}}, okResponses...),
				ErrorStatuses:    []int{http.StatusConflict},
				CurlExample:      `-X PUT $ORRERY/v1/namespaces/team-a --json '{"description":"everything of team A"}'`,
				Handle:           rest.WithPathParam(pathNamespace, h.setNamespace),
			},
			{
				Method: http.MethodDelete, Path: "/v1/namespaces/{name}", OperationID: "deleteNamespace", Tag: "namespaces", Permission: access.Admin,
				Summary: "Delete an empty namespace",
				Description: "Returns 409 with the reason if the namespace contains jobs (including finished jobs), " +
					"schedules, workflows, job types, artifacts or connected agents.",
				Params:           []rest.Param{rest.RequestIDParam()},
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The namespace was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict},
				CurlExample: `-X DELETE $ORRERY/v1/namespaces/team-a`,
				Handle:      rest.WithPathParam(pathNamespace, h.deleteNamespace),
			},
		}, slices.Concat(h.namespaceRetentionRoutes(), h.quotaRoutes())...),
	}
}

func namespaceView(n *fsm.NamespaceInfo) api.Namespace {
	s := api.Namespace{Namespace: *n.Namespace.Public(), Jobs: map[job.State]int64{}, Schedules: n.Schedules, Types: n.Types, Agents: n.Agents}
	for _, state := range job.States {
		if count := n.Jobs[state]; count != 0 {
			s.Jobs[state] = count
		}
	}
	return s
}

func (h *Handler) listNamespaces(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list := api.NamespaceList{Namespaces: []api.Namespace{}}
	for _, n := range h.Machine.Namespaces() {
		switch p := response.Principal; {
		case p.Can(access.View, access.Target{Namespace: n.Name}):
			list.Namespaces = append(list.Namespaces, namespaceView(&n))
		case p.CanInPartOf(access.View, n.Name):
			list.Namespaces = append(list.Namespaces, api.Namespace{Namespace: job.Namespace{Name: n.Name}, Jobs: map[job.State]int64{}})
		}
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) getNamespace(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	if err := response.Require(access.View, access.Target{Namespace: name}); err != nil {
		return err
	}
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	return h.writeNamespace(response, http.StatusOK, name)
}

func pathNamespace(r *http.Request) (string, error) {
	name := r.PathValue("name")
	if problem := model.ValidateNamespace(name); problem != "" {
		return "", rest.BadRequest("invalid_name", "%q is not a valid namespace name: it %s", textutil.Excerpt(name), problem)
	}
	return name, nil
}

func (h *Handler) writeNamespace(r *rest.Response, status int, name string) error {
	all := h.Machine.Namespaces()
	i := slices.IndexFunc(all, func(n fsm.NamespaceInfo) bool { return n.Name == name })
	if i < 0 {
		return fsm.ErrNoNamespace(name)
	}
	return r.WriteJSON(status, namespaceView(&all[i]))
}

func (h *Handler) setNamespace(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	c := &command.SetNamespace{Name: name}
	for _, n := range h.Machine.Namespaces() {
		if n.Name == name {
			c.Description = n.Description // keep the old description unless the body has a new one
		}
	}
	err := response.DecodeBody(r, rest.MaxSmallBodyBytes, true, rest.Fields{
		rest.FuncField("description", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			if c.Description = d.String(p, value); len(c.Description) > job.MaxDescriptionBytes {
				d.AddErrorf("invalid_value", p, "is %d bytes long; the limit is %d", len(c.Description), job.MaxDescriptionBytes)
			}
		}),
	})
	if err != nil {
		return err
	}
	res, err := h.Backend.ProposeCommand(response, r, c)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if res.Existing {
		status = http.StatusOK
	}
	return h.writeNamespace(response, status, name)
}

func (h *Handler) deleteNamespace(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteNamespace{Name: name})
}

func (h *Handler) namespaceRetentionRoutes() []rest.Route {
	return []rest.Route{{
		Method: http.MethodPut, Path: "/v1/namespaces/{name}/retention", OperationID: "setNamespaceRetention", Tag: "namespaces", Permission: access.Admin,
		Summary:          "Set a namespace's retention policy",
		Description:      rest.RetentionDoc + " For the default namespace, use the cluster settings instead.",
		Params:           []rest.Param{rest.RequestIDParam()},
		RequestBodyType:  reflect.TypeFor[rest.RetentionSchema](),
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated namespace.", JSONBodyType: reflect.TypeFor[api.Namespace]()}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict},
		CurlExample: `-X PUT $ORRERY/v1/namespaces/team-a/retention --json '{"completed":"1h"}'`,
		Handle:      rest.WithPathParam(pathNamespace, h.setNamespaceRetention),
	}}
}

func (h *Handler) setNamespaceRetention(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	retention, err := response.ReadRetention(r)
	if err != nil {
		return err
	}
	item, err := response.NewCommandItem(r, &command.SetRetention{Retention: retention})
	if err != nil {
		return err
	}
	selectNamespace(response, name)
	if _, err := h.Backend.ProposeItemAndAwaitApply(r.Context(), response, item); err != nil {
		return err
	}
	return h.writeNamespace(response, http.StatusOK, name)
}
