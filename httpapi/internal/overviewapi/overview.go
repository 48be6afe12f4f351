package overviewapi

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves /v1/overview.
type Handler struct {
	Backend     *backend.Backend
	Machine     *fsm.Machine
	Definitions *runs.DefinitionCache
	// CertificateExpiry returns when the node's TLS certificate expires. It is nil without TLS.
	CertificateExpiry func() time.Time

	approvalCache approvalCache
}

// maxAttentionItems is the maximum number of attention items in an overview.
const maxAttentionItems = 100

// CertificateWarningPeriod determines when the overview warns about the TLS certificate. The
// warning appears when the certificate has less than this much time left.
const CertificateWarningPeriod = 14 * 24 * time.Hour

// Route returns the route for GET /v1/overview, which is part of the stats resource.
func (h *Handler) Route() rest.Route {
	return rest.Route{
		Method: http.MethodGet, Path: "/v1/overview", OperationID: "getOverview", Tag: "stats", Permission: access.View,
		Summary: "Get an overview of a namespace",
		Description: "Returns the number of agents in each state and the problems that need an operator's attention. " +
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
	o := api.Overview{Attention: []api.AttentionItem{}}
	agents := h.Backend.AgentsInNamespace(response.Namespace)
	o.Agents = agentTotals(agents)
	if o.Agents.Offline > 0 {
		o.Attention = append(o.Attention, api.AttentionItem{Kind: "agents_offline", Count: int64(o.Agents.Offline)})
	}
	o.Attention = append(o.Attention, h.blockedJobAttentionItems(response.Namespace, agents)...)
	approvals, err := h.pendingApprovalItems(r.Context(), response.Namespace)
	if err != nil {
		return err
	}
	o.Attention = append(o.Attention, approvals...)
	if h.CertificateExpiry != nil && time.Until(h.CertificateExpiry()) < CertificateWarningPeriod {
		o.Attention = append(o.Attention, api.AttentionItem{Kind: "certificate", Count: 1, Until: job.TimeOf(h.CertificateExpiry())})
	}
	slices.SortFunc(o.Attention, func(x, y api.AttentionItem) int {
		return cmp.Or(cmp.Compare(x.Kind, y.Kind), cmp.Compare(y.Count, x.Count), cmp.Compare(x.Queue+x.Type+x.Workflow, y.Queue+y.Type+y.Workflow))
	})
	o.Attention = o.Attention[:min(len(o.Attention), maxAttentionItems)]
	return response.WriteJSON(http.StatusOK, &o)
}

func agentTotals(agents []*model.Agent) (t api.AgentTotals) {
	for _, a := range agents {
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

// blockedJobAttentionItems returns attention items for the jobs in a namespace that cannot make
// progress:
//   - dead letters
//   - pending jobs in a paused queue
//   - pending jobs of a paused job type
//   - pending jobs that no connected agent can run
func (h *Handler) blockedJobAttentionItems(namespace string, agents []*model.Agent) []api.AttentionItem {
	var dead int64
	var list []api.AttentionItem
	paused := map[string]bool{}
	for _, info := range h.Machine.Queues() {
		if info.Namespace != namespace {
			continue
		}
		dead += info.CountsByState[job.Failed] + info.CountsByState[job.TimedOut]
		if paused[info.Name] = info.Paused; info.Paused && info.PendingCount() > 0 {
			list = append(list, api.AttentionItem{Kind: "queue_paused", Queue: info.Name, Count: info.PendingCount(), Since: info.PausedAt})
		}
	}
	if dead > 0 {
		list = append(list, api.AttentionItem{Kind: "dead_letters", Count: dead})
	}
	waiting := map[queueAndType]int64{}
	for _, c := range h.Machine.JobCountsByQueueAndType(namespace) {
		if n := c.CountsByState[job.Pending]; n > 0 && !paused[c.Queue] {
			waiting[queueAndType{c.Queue, c.Type}] = n
		}
	}
	for _, t := range h.Machine.Types() {
		if !t.Paused || t.Namespace != namespace {
			continue
		}
		var n int64
		for w := range waiting {
			if w.jobType == t.Name {
				n += waiting[w]
				delete(waiting, w)
			}
		}
		if n > 0 {
			list = append(list, api.AttentionItem{Kind: "type_paused", Type: t.Name, Count: n, Since: t.PausedAt})
		}
	}
	for w, n := range dropPendingServedByAgents(waiting, agents) {
		list = append(list, api.AttentionItem{Kind: "no_agent", Type: w.jobType, Queue: w.queue, Count: n})
	}
	return list
}

type queueAndType struct{ queue, jobType string }

// dropPendingServedByAgents takes the counts of pending jobs by queue and type. It deletes each
// entry whose queue and type a connected agent serves, and returns the same map. The remaining
// entries are the jobs that no agent can run.
func dropPendingServedByAgents(waiting map[queueAndType]int64, agents []*model.Agent) map[queueAndType]int64 {
	for _, a := range agents {
		if len(waiting) == 0 {
			break
		}
		if a.Status != job.AgentReady && a.Status != job.AgentDraining {
			continue
		}
		for _, queue := range a.Queues {
			for i := range a.Capabilities {
				delete(waiting, queueAndType{queue, a.Capabilities[i].Type})
			}
		}
	}
	return waiting
}
