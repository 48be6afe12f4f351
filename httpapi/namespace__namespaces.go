package httpapi

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
)

// namespaceHandler serves /v1/namespaces.
type namespaceHandler struct {
	backend *Backend
	machine *fsm.Machine
}

// namespaceResource is all of the API that is about namespaces.
func (h *namespaceHandler) namespaceResource() resource {
	one := []responseSpec{{status: http.StatusOK, doc: "The namespace as it is now.", body: reflect.TypeFor[api.Namespace]()}}
	return resource{
		tag: "namespaces", clusterwide: true,
		doc: "What jobs, queues, schedules and agents belong to. Nothing reaches from one into another.",
		fieldDocs: fieldDocs{"Namespace": {
			"created_at": "When it was made; absent for the default one.",
			"created_by": "The name of the token with which it was made.",
			"retention":  "How long jobs in it are kept after they ended; what is absent is left to the settings of the cluster.",
		}},
		routes: append([]route{
			{
				method: http.MethodGet, path: "/v1/namespaces", operationID: "listNamespaces", tag: "namespaces", permission: access.View,
				summary:   "List namespaces with what they hold",
				params:    consistencyParams(),
				responses: []responseSpec{{status: http.StatusOK, doc: "All of them.", body: reflect.TypeFor[api.NamespaceList]()}},
				curl:      `$ORRERY/v1/namespaces`,
				handle:    h.listNamespaces,
			},
			{
				method: http.MethodGet, path: "/v1/namespaces/{name}", operationID: "getNamespace", tag: "namespaces", permission: access.View,
				summary:   "Get a namespace with what it holds",
				params:    consistencyParams(),
				responses: one, errorStatuses: []int{http.StatusNotFound},
				curl:   `$ORRERY/v1/namespaces/default`,
				handle: h.getNamespace,
			},
			{
				method: http.MethodPut, path: "/v1/namespaces/{name}", operationID: "setNamespace", tag: "namespaces", permission: access.Admin,
				summary: "Make a namespace, or describe it anew",
				doc:     "Names are up to 63 lower case letters, digits and hyphens. A description that is left out stays as it is.",
				params:  []param{requestIDParam()},
				body:    reflect.TypeFor[api.NamespaceRequest](), bodyOptional: true,
				responses:     append([]responseSpec{{status: http.StatusCreated, doc: "It was made.", body: reflect.TypeFor[api.Namespace]()}}, one...),
				errorStatuses: []int{http.StatusConflict},
				curl:          `-X PUT $ORRERY/v1/namespaces/team-a --json '{"description":"everything of team A"}'`,
				handle:        h.setNamespace,
			},
			{
				method: http.MethodDelete, path: "/v1/namespaces/{name}", operationID: "deleteNamespace", tag: "namespaces", permission: access.Admin,
				summary:   "Remove an empty namespace",
				doc:       "It is refused, and says why, while the namespace holds jobs, also ended ones, schedules, workflows, types, or agents that are connected.",
				params:    []param{requestIDParam()},
				responses: []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
				curl:   `-X DELETE $ORRERY/v1/namespaces/team-a`,
				handle: h.deleteNamespace,
			},
		}, h.namespaceRetentionRoutes()...),
	}
}

func namespaceView(n *fsm.NamespaceInfo) api.Namespace {
	s := api.Namespace{Namespace: n.Namespace, Jobs: map[job.State]int64{}, Schedules: n.Schedules, Types: n.Types, Agents: n.Agents}
	for _, state := range job.States {
		if count := n.Jobs[state]; count != 0 {
			s.Jobs[state] = count
		}
	}
	return s
}

func (h *namespaceHandler) listNamespaces(w *response, r *http.Request, q *query) error {
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list := api.NamespaceList{Namespaces: []api.Namespace{}}
	for _, n := range h.machine.Namespaces() {
		list.Namespaces = append(list.Namespaces, namespaceView(&n))
	}
	return w.writeJSON(http.StatusOK, &list)
}

func (h *namespaceHandler) getNamespace(w *response, r *http.Request, q *query) error {
	name, err := pathNamespace(r)
	if err != nil {
		return err
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	return h.writeNamespace(w, http.StatusOK, name)
}

func pathNamespace(r *http.Request) (string, error) {
	name := r.PathValue("name")
	if wrong := job.ValidateNamespace(name); wrong != "" {
		return "", errInvalid("invalid_name", "%q is not the name of a namespace: it %s", textutil.Excerpt(name), wrong)
	}
	return name, nil
}

func (h *namespaceHandler) writeNamespace(w *response, status int, name string) error {
	all := h.machine.Namespaces()
	i := slices.IndexFunc(all, func(n fsm.NamespaceInfo) bool { return n.Name == name })
	if i < 0 {
		return fsm.ErrNoNamespace(name)
	}
	return w.writeJSON(status, namespaceView(&all[i]))
}

func (h *namespaceHandler) setNamespace(w *response, r *http.Request, _ *query) error {
	name, err := pathNamespace(r)
	if err != nil {
		return err
	}
	c := &command.SetNamespace{Name: name}
	for _, n := range h.machine.Namespaces() {
		if n.Name == name {
			c.Description = n.Description // unless another one is given
		}
	}
	err = w.decodeBody(r, maxSmallBody, true, []string{"description"}, func(d *decoder, p fieldPath, _ string, value []byte) {
		if c.Description = d.string(p, value); len(c.Description) > job.MaxDescription {
			d.fail("invalid_value", p, "is %d bytes long; the limit is %d", len(c.Description), job.MaxDescription)
		}
	})
	if err != nil {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, c)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if res.Existing {
		status = http.StatusOK
	}
	return h.writeNamespace(w, status, name)
}

func (h *namespaceHandler) deleteNamespace(w *response, r *http.Request, _ *query) error {
	name, err := pathNamespace(r)
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	if _, err := h.backend.proposeCommand(w, r, &command.DeleteNamespace{Name: name}); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (h *namespaceHandler) namespaceRetentionRoutes() []route {
	return []route{{
		method: http.MethodPut, path: "/v1/namespaces/{name}/retention", operationID: "setNamespaceRetention", tag: "namespaces", permission: access.Admin,
		summary:   "Say how long jobs of a namespace are kept after they ended",
		doc:       retentionDoc + " For the default namespace the settings say it.",
		params:    []param{requestIDParam()},
		body:      reflect.TypeFor[retentionSchema](),
		responses: []responseSpec{{status: http.StatusOK, doc: "The namespace as it is now.", body: reflect.TypeFor[api.Namespace]()}}, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
		curl:   `-X PUT $ORRERY/v1/namespaces/team-a/retention --json '{"completed":"1h"}'`,
		handle: h.setNamespaceRetention,
	}}
}

func (h *namespaceHandler) setNamespaceRetention(w *response, r *http.Request, _ *query) error {
	name, err := pathNamespace(r)
	if err != nil {
		return err
	}
	keep, err := w.readRetention(r)
	if err != nil {
		return err
	}
	item, err := w.commandItem(r, &command.SetRetention{Retention: keep})
	if err != nil {
		return err
	}
	w.namespace = name // what the command is about
	if name == job.DefaultNamespace {
		w.namespace = ""
	}
	if _, err := h.backend.proposeOne(r.Context(), w, item); err != nil {
		return err
	}
	return h.writeNamespace(w, http.StatusOK, name)
}
