package agentconn

import "github.com/orrery-io/orrery/api/job"

// Bounds lists the limits on what agents may send.
func Bounds() []job.Bound {
	return []job.Bound{
		{Name: "agent_capabilities", Value: maxCapabilities, Unit: job.UnitCount, Doc: "Types of jobs that an agent handles."},
		{Name: "agent_queues", Value: maxQueues, Unit: job.UnitCount, Doc: "Queues that an agent takes work from."},
		{Name: "agent_identity", Value: maxIdentity, Unit: job.UnitSize, Doc: "All texts with which an agent describes itself."},
		{Name: "agent_gauges", Value: maxGauges, Unit: job.UnitCount, Doc: "Gauges that an agent reports."},
		{Name: "log_line", Value: maxLine, Unit: job.UnitSize, Doc: "A line of a log; longer ones are cut."},
		{Name: "error_kind", Value: maxKind, Unit: job.UnitSize, Doc: "The kind of an error; longer ones are cut."},
		{Name: "error_message", Value: maxMessage, Unit: job.UnitSize, Doc: "The message of an error; longer ones are cut."},
		{Name: "error_stack", Value: maxStack, Unit: job.UnitSize, Doc: "The stack of an error; longer ones are cut."},
	}
}
