package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/cost"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// SystemLimits lists the limits on the state that a node holds in memory.
func SystemLimits() []job.SystemLimit {
	return []job.SystemLimit{
		{Name: "namespaces", Value: maxNamespaces, Unit: job.UnitCount, Description: "Namespaces besides the default one."},
		{Name: "limits", Value: maxDeclaredLimits, Unit: job.UnitCount, Description: "Limits that are declared, in all namespaces together."},
		{Name: "related_jobs", Value: cost.MaxRelatedBytes, Unit: job.UnitSize, Description: "Total size of the existing jobs that the jobs of one request depend on, replace or are collected into. Completed dependencies do not count."},
		{Name: "types_counted", Value: tables.MaxCountedTypes, Unit: job.UnitCount, Description: "Types, in each queue, of which the jobs are counted one by one."},
		{Name: "error_groups", Value: tables.MaxErrorGroups, Unit: job.UnitCount, Description: "Groups of dead letters; from half as many on new ones are told apart by type and kind only."},
	}
}
