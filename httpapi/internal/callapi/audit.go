package callapi

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxAuditedAgents limits the agents in the summary of a call. A privileged call also lists all of them.
const maxAuditedAgents = 10

// auditCall records a call before any agent receives it. Repeated calls of an ordinary type are
// recorded once a minute, so that they do not wait for the Raft log.
func (h *Handler) auditCall(ctx context.Context, c *activeCall) {
	if len(c.targetAgents) == 0 {
		return
	}
	e := c.auditEntry()
	if command := auditedCommand(&c.callMessage); command != "" {
		e.Changes = []model.FieldChange{model.AuditArgument("command", command)}
	}

	privileged := access.IsAuditedType(c.callMessage.Type)
	if privileged && len(c.targetAgents) > 1 {
		agents := make([]string, len(c.targetAgents))
		for i, a := range c.targetAgents {
			agents[i] = a.ID
		}
		e.Detail = "type " + c.callMessage.Type
		e.Changes = append(e.Changes, model.AuditArgument("agents", agents...))
	}
	h.RecordRemoteCommand(ctx, e, !privileged)
}

// auditedCommand returns the command that a call runs, on one line, or "" if it runs none. No job stores
// that command, so its audit entry is the only record.
func auditedCommand(call *wire.Call) string {
	if call.Type != model.CommandType {
		return ""
	}
	payload := []byte(call.Payload)
	if len(payload) == 0 {
		payload = call.PayloadBytes
	}

	line := strings.Join(strings.Fields(payloads.Describe(call.Type, payload)), " ")
	masked := token.Mask(line) // before truncating, because Mask does not recognize a partial token
	return textutil.Truncate(strings.ToValidUTF8(masked, "?"), job.MaxAuditTextBytes)
}

// auditCallOutcome records how a call of a privileged type ended.
func (h *Handler) auditCallOutcome(ctx context.Context, c *activeCall, end *api.CallEnd) {
	if len(c.targetAgents) == 0 || !access.IsAuditedType(c.callMessage.Type) || c.callMessage.FireAndForget {
		return
	}
	counts := map[api.TargetState]int{}
	for _, t := range end.Targets {
		counts[t.Status]++
	}
	e := c.auditEntry()
	e.Category = job.AuditExecution
	e.Detail = "type " + c.callMessage.Type
	for _, status := range slices.Sorted(maps.Keys(counts)) {
		e.Detail += fmt.Sprintf(", %d %s", counts[status], status)
	}
	switch {
	case counts[api.TargetUnknown] > 0:
		e.Result = job.AuditUnknown
	case counts[api.TargetFailed]+counts[api.TargetUnreachable] > 0 || counts[api.TargetSucceeded] == 0:
		e.Result = job.AuditFailed
	default:
		e.Result = job.AuditOK
	}
	e.Detail = rest.AuditText(e.Detail)
	h.RecordAudit(ctx, e)
}

// auditEntry describes a call that has at least one target agent.
func (c *activeCall) auditEntry() *model.AuditEntry {
	var e model.AuditEntry
	if c.audit != nil {
		e = *c.audit
	}
	var agents []string
	for _, a := range c.targetAgents[:min(len(c.targetAgents), maxAuditedAgents)] {
		agents = append(agents, a.ID)
	}
	e.Action = "call"
	e.Namespace = cmp.Or(c.targetAgents[0].Namespace, job.DefaultNamespace)
	e.Target = "/v1/agents/" + agents[0]
	e.Detail = "type " + c.callMessage.Type
	if n := len(c.targetAgents); n > 1 {
		e.Target = "/v1/agents"
		e.Detail = fmt.Sprintf("%s on %d agents, including %s", e.Detail, n, strings.Join(agents, ", "))
	}
	return &e
}
