package overviewapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// AgentLoad returns the current load of an agent, or false if it is unknown.
	AgentLoad(key model.Key) (api.AgentLoad, bool)
}

// Handler serves /v1/overview.
type Handler struct {
	Backend   *backend.Backend
	Scheduler Scheduler
}

// Route returns the route for GET /v1/overview, which is part of the stats resource.
func (h *Handler) Route() rest.Route {
	return rest.Route{
		Method: http.MethodGet, Path: "/v1/overview", OperationID: "getOverview", Tag: "stats", Permission: access.View,
		Summary: "Get an overview of a namespace",
		Description: "Returns the number of agents in each state. " +
			"The cost of this request does not depend on the number of jobs.",
		Params:           backend.ConsistencyParams(),
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The overview.", JSONBodyType: reflect.TypeFor[api.Overview]()}},
		CurlExample:      `$ORRERY/v1/overview`,
		Handle:           h.getOverview,
	}
}

func (h *Handler) getOverview(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	o := api.Overview{Agents: h.agentTotals(h.Backend.AgentsInNamespace(response.Namespace))}
	return response.WriteJSON(http.StatusOK, &o)
}

func (h *Handler) agentTotals(agents []*model.Agent) (t api.AgentTotals) {
	for _, a := range agents {
		if load, ok := h.Scheduler.AgentLoad(a.Key()); ok && !a.Status.Offline() {
			t.BusySlots += load.BusySlots()
		}
		switch a.Status {
		case job.AgentReady:
			if a.Cordoned != nil {
				t.Cordoned++
				continue
			}
			t.Ready++
			t.Slots += a.Slots
		case job.AgentDraining:
			t.Draining++
		case job.AgentDisconnected, job.AgentLost:
			t.Offline++
		case job.AgentLeft:
		}
	}
	return t
}
