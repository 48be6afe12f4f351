package tables

import (
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func logChunkSize(c *model.LogChunk) int {
	n := 100
	for i := range c.Lines {
		n += 64 + len(c.Lines[i].Text)
	}
	return n
}

// agentSize estimates the memory used by an agent, including string headers.
func agentSize(a *model.Agent) int {
	return 300 + a.Msgsize() + 32*len(a.Capabilities) + 16*len(a.Queues)
}

func scheduleSize(s *model.Schedule) int {
	return 500 + s.Msgsize()
}

func settingsSize(*model.SettingsRow) int { return 500 }

func jobTypeSize(t *model.Type) int {
	return 500 + t.Msgsize() + 48*len(t.ErrorRules)
}

func limitSize(l *model.Limit) int {
	n := 400 + len(l.Key) + len(l.Description)
	if l.Paused != nil {
		n += 100 + len(l.Paused.Reason)
	}
	return n
}

func rateRowSize(*record.RateLimiterRow) int { return 200 }

func namespaceSize(n *model.Namespace) int { return 300 + len(n.Description) }

// OperationSize estimates the memory of an operation. The result decides which operations are evicted,
// so it must be the same on all nodes.
func OperationSize(o *model.Operation) int {
	return 500 + len(o.Filter) + len(o.Reason) + len(o.Error) + len(o.Set.Payload) + len(o.Set.PayloadBytes) + 8*len(o.JobsToRevisit) + 300*len(o.Errors)
}

// WorkflowSize estimates the memory that a workflow uses, in bytes.
func WorkflowSize(w *model.Workflow) int {
	return 400 + len(w.Name) + len(w.Description) + len(w.TriggerError)
}

func stickyRowSize(r *record.StickyRow) int { return 300 + len(r.Agent) }

func twinSize(t *model.Twin) int {
	return 400 + len(t.Desired.State) + len(t.Reported.State) + len(t.Error)
}
