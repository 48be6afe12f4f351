package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/resources"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// SystemLimits lists the limits on the state that a node holds in memory.
func SystemLimits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "namespaces", Value: resources.MaxNamespaces, Unit: job.UnitCount, Description: "Namespaces in addition to the default namespace."},
		{Name: "limits", Value: jobs.MaxDeclaredLimits, Unit: job.UnitCount, Description: "Declared limits, across all namespaces."},
		{
			Name:  "related_jobs",
			Value: jobs.MaxRelatedBytes,
			Unit:  job.UnitSize,
			Description: "Total size of the existing jobs that one request refers to: dependencies, jobs that it replaces, and jobs that collect its payloads. " +
				"Completed dependencies do not count.",
		},
		{Name: "types_counted", Value: tables.MaxCountedTypes, Unit: job.UnitCount, Description: "Number of (queue, job type) pairs for which jobs are counted separately."},
		{Name: "history_series", Value: tables.MaxHistorySeries, Unit: job.UnitCount, Description: "Combinations of job type, queue and schedule whose history is recorded separately in a six-hour period."},
		{
			Name:  "error_groups",
			Value: tables.MaxErrorGroups,
			Unit:  job.UnitCount,
			Description: "Error groups in the dead-letter queue. After the number of groups reaches half of this limit, " +
				"new errors are grouped only by job type and error kind.",
		},
	}
}
