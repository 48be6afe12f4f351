package agentconn

import "github.com/orrery-io/orrery/api/job"

// SystemLimits returns the limits on the data that agents send.
func SystemLimits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "agent_capabilities", Value: maxCapabilities, Unit: job.UnitCount, Description: "Maximum number of job types that an agent can handle."},
		{Name: "agent_queues", Value: maxQueuesPerAgent, Unit: job.UnitCount, Description: "Maximum number of queues that an agent can take jobs from."},
		{Name: "agent_identity", Value: maxHelloIdentityBytes, Unit: job.UnitSize, Description: "Maximum total size of an agent's ID, name, group, labels, capabilities and queues."},
		{Name: "agent_gauges", Value: maxGauges, Unit: job.UnitCount, Description: "Maximum number of gauges that an agent can report."},
		{Name: "log_line", Value: maxLogLineBytes, Unit: job.UnitSize, Description: "Maximum size of a job log line. Longer lines are truncated."},
		{Name: "error_kind", Value: maxErrorKindBytes, Unit: job.UnitSize, Description: "Maximum size of an error kind. Longer values are truncated."},
		{Name: "error_message", Value: maxErrorMessageBytes, Unit: job.UnitSize, Description: "Maximum size of an error message. Longer messages are truncated."},
		{Name: "error_stack", Value: maxStackBytes, Unit: job.UnitSize, Description: "Maximum size of an error's stack trace. Longer traces are truncated."},
	}
}
