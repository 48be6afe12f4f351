package callapi

import (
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
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/token"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxAuditedAgents limits the agents in the summary of a call. A privileged call also lists all of them.
const maxAuditedAgents = 10

// auditCall records a call before any agent receives it. Repeated calls of an ordinary type are
// recorded once a minute, so that they do not wait for the Raft log.
func (h *Handler) auditCall(ctx context.Context, c *activeCall) {
	if len(c.targetAgents) == 0 {
		return
	}

	entry := c.auditEntry()
	entry.Changes = h.commandArguments(&c.callMessage)

	privileged := access.IsAuditedType(c.callMessage.Type)
	if privileged && len(c.targetAgents) > 1 {
		agents := sliceutil.Map(c.targetAgents, agentID)
		entry.Detail = "type " + c.callMessage.Type
		entry.Changes = append(entry.Changes, model.AuditArgument("agents", agents...))
	}
	mayOmitRepeats := !privileged
	h.RecordRemoteCommand(ctx, entry, mayOmitRepeats)
}

// commandArguments returns the command that a call runs, if any, and the names of the payload's other fields,
// which can change what it does. No job stores that command, so its audit entry is the only record.
func (h *Handler) commandArguments(call *wire.Call) []model.FieldChange {
	payload := []byte(call.Payload)
	if len(payload) == 0 {
		payload = call.PayloadBytes
	}

	var exec payloads.Exec
	if call.Type != model.CommandType || payloads.Decode(payload, &exec) != nil {
		return nil
	}
	arguments := []model.FieldChange{model.AuditArgument("command", h.maskedCommand(exec.ArgvStrings()))}

	var fields []string
	for name := range jsonscan.Fields(jsonscan.Trim(payload)) {
		if name != "argv" && name != "raw" && name != "keep_background" {
			fields = append(fields, name)
		}
	}
	if len(fields) > 0 {
		slices.Sort(fields)
		arguments = append(arguments, model.AuditArgument("fields", fields...))
	}
	return arguments
}

// maskedCommand returns the start of a command line. It masks tokens first, because a quoted or truncated
// token is not recognizable.
func (h *Handler) maskedCommand(argv []string) string {
	const separator = "\x00" // no valid argument contains it
	masked := token.Mask(strings.Join(argv, separator))
	// Keep more than the limit, because CommandLine omits a leading shell invocation such as "sh -c".
	masked = h.FileTokens.Mask(masked, 2*job.MaxAuditTextBytes)

	line := payloads.CommandLine(strings.Split(masked, separator))
	return textutil.Truncate(line, job.MaxAuditTextBytes)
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

	entry := c.auditEntry()
	entry.Category = job.AuditExecution
	entry.Detail = "type " + c.callMessage.Type
	for _, status := range slices.Sorted(maps.Keys(counts)) {
		entry.Detail += fmt.Sprintf(", %d %s", counts[status], status)
	}

	switch {
	case counts[api.TargetUnknown] > 0:
		entry.Result = job.AuditUnknown
	case counts[api.TargetFailed]+counts[api.TargetUnreachable] > 0 || counts[api.TargetSucceeded] == 0:
		entry.Result = job.AuditFailed
	default:
		entry.Result = job.AuditOK
	}

	entry.Detail = rest.AuditText(entry.Detail)
	h.RecordAudit(ctx, entry)
}

// auditEntry describes a call that has at least one target agent.
func (c *activeCall) auditEntry() *model.AuditEntry {
	var entry model.AuditEntry
	if c.audit != nil {
		entry = *c.audit
	}

	agents := sliceutil.Map(sliceutil.First(c.targetAgents, maxAuditedAgents), agentID)

	entry.Action = "call"
	entry.Namespace = model.NamespaceName(c.targetAgents[0].Namespace)
	entry.Target = "/v1/agents/" + agents[0]
	entry.Detail = "type " + c.callMessage.Type
	if n := len(c.targetAgents); n > 1 {
		entry.Target = "/v1/agents"
		entry.Detail = fmt.Sprintf("%s on %d agents, including %s", entry.Detail, n, strings.Join(agents, ", "))
	}
	return &entry
}

func agentID(a *model.Agent) string { return a.ID }
