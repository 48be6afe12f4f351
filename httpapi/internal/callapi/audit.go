package callapi

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// maxAuditedAgents limits the agents that a call's audit entry names.
const maxAuditedAgents = 10

// auditCall records a call before any agent receives it. Repeated calls of an ordinary type are
// recorded once a minute, so that they do not wait for the Raft log.
func (h *Handler) auditCall(ctx context.Context, c *activeCall) {
	if len(c.targetAgents) == 0 {
		return
	}
	var e model.AuditEntry
	if c.audit != nil {
		e = *c.audit
	}
	var agents []string
	for _, a := range c.targetAgents[:min(len(c.targetAgents), maxAuditedAgents)] {
		agents = append(agents, a.ID)
	}
	e.Action, e.Namespace = "call", cmp.Or(c.targetAgents[0].Namespace, job.DefaultNamespace)
	e.Target, e.Detail = "/v1/agents/"+agents[0], "type "+c.callMessage.Type
	if n := len(c.targetAgents); n > 1 {
		e.Target, e.Detail = "/v1/agents", fmt.Sprintf("%s on %d agents, including %s", e.Detail, n, strings.Join(agents, ", "))
	}
	h.Backend.RecordRemoteCommand(ctx, &e, !access.IsAuditedType(c.callMessage.Type))
}
