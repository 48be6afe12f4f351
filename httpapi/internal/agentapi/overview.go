package agentapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// OverviewRoute returns the route for GET /v1/overview, which is part of the stats resource.
func (h *Handler) OverviewRoute() rest.Route {
	return rest.Route{
		Pattern:     "GET /v1/overview",
		OperationID: "getOverview",
		Permission:  access.View,
		Summary:     "Get an overview of a namespace",
		Description: "Returns the number of agents in each state. " +
			"The cost of this request does not depend on the number of jobs.",
		Returns:     "The overview.",
		CurlExample: `$ORRERY/v1/overview`,
		Handler:     rest.Out(h.getOverview),
	}
}

func (h *Handler) getOverview(x *rest.Exchange) (*api.Overview, error) {
	return &api.Overview{Agents: h.agentTotals(h.AgentsInNamespace(x.Namespace))}, nil
}

func (h *Handler) agentTotals(agents []*model.Agent) (totals api.AgentTotals) {
	for _, agent := range agents {
		if agent.Status.Offline() {
			if isMissing(agent) {
				totals.Offline++
			}
			continue
		}

		load, _ := h.Scheduler.AgentLoad(agent.Key())
		totals.BusySlots += load.BusySlots()
		totals.Slots += agent.Slots
		switch agent.State() {
		case job.AgentReady.String():
			totals.Ready++
		case job.AgentDraining.String():
			totals.Draining++
		default:
			totals.Cordoned++
		}
	}
	return totals
}

// isMissing reports whether a is offline without having shut down cleanly.
func isMissing(a *model.Agent) bool { return a.Status.Offline() && a.Status != job.AgentLeft }
