package agentconn

import "github.com/orrery-io/orrery/api/job"

// Limits lists the limits on what agents may send.
func Limits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "agent_capabilities", Value: maxCapabilities, Unit: job.UnitCount, Description: "Types of jobs that an agent handles."},
		{Name: "agent_queues", Value: maxQueuesPerAgent, Unit: job.UnitCount, Description: "Queues that an agent takes work from."},
		{Name: "agent_identity", Value: maxHelloIdentityBytes, Unit: job.UnitSize, Description: "All texts with which an agent describes itself."},
		{Name: "agent_gauges", Value: maxGauges, Unit: job.UnitCount, Description: "Gauges that an agent reports."},
		{Name: "log_line", Value: maxLogLineBytes, Unit: job.UnitSize, Description: "A line of a log; longer ones are cut."},
		{Name: "error_kind", Value: maxErrorKindBytes, Unit: job.UnitSize, Description: "The kind of an error; longer ones are cut."},
		{Name: "error_message", Value: maxErrorMessageBytes, Unit: job.UnitSize, Description: "The message of an error; longer ones are cut."},
		{Name: "error_stack", Value: maxStackBytes, Unit: job.UnitSize, Description: "The stack of an error; longer ones are cut."},
	}
}
