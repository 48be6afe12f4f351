package tables

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/plantest"
	"github.com/orrery-io/orrery/fsm/record"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "job by ID", SQL: record.WithJobPayloads(sqlGetJob)},
		{Name: "job size", SQL: sqlJobSize},
		{Name: "find payload", SQL: sqlFindPayload},
		{Name: "delete unused payloads", SQL: sqlDeleteUnusedPayloads},
		{Name: "log head", SQL: tableSpecNamed(t, "log_heads").byKeySQL("SELECT doc")},
		{Name: "log chunk", SQL: tableSpecNamed(t, "log_chunks").byKeySQL("SELECT doc")},
		{Name: "batch by ID", SQL: tableSpecNamed(t, "batches").byKeySQL("SELECT doc")},
		{Name: "run by ID", SQL: tableSpecNamed(t, "runs").byKeySQL("SELECT doc")},
		{Name: "run item", SQL: tableSpecNamed(t, "run_items").byKeySQL("SELECT doc")},
		{Name: "hold a child run", SQL: sqlHoldChildRun},
		{Name: "release child runs", SQL: sqlReleaseChildRuns},
		{Name: "record a deleted parent", SQL: sqlAddDeletedParent},
		{Name: "open history period", SQL: sqlOpenHistory},
		{Name: "expire history", SQL: sqlExpireHistory},
		{Name: "delete a namespace's history", SQL: sqlDeleteNamespaceHistory},
		{Name: "delete log head", SQL: tableSpecNamed(t, "log_heads").byKeySQL("DELETE")},
		{Name: "delete schedule history entry", SQL: tableSpecNamed(t, "ticks").byKeySQL("DELETE")},
	})
}
