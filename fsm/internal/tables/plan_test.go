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
		{Name: "log head", SQL: sqlGetLogHead},
		{Name: "log chunk", SQL: sqlGetLogChunk},
		{Name: "batch by ID", SQL: sqlGetBatch},
		{Name: "run by ID", SQL: sqlGetRun},
		{Name: "run size", SQL: sqlRunSize},
		{Name: "run item", SQL: sqlGetRunItem},
		{Name: "hold a child run", SQL: sqlHoldChildRun},
		{Name: "release child runs", SQL: sqlReleaseChildRuns},
		{Name: "record a deleted parent", SQL: sqlAddDeletedParent},
		{Name: "open history period", SQL: sqlOpenHistory},
		{Name: "expire history", SQL: sqlExpireHistory},
		{Name: "delete a namespace's history", SQL: sqlDeleteNamespaceHistory},
		{Name: "delete log head", SQL: tableSpecNamed(t, "log_heads").deleteSQL()},
		{Name: "delete schedule history entry", SQL: tableSpecNamed(t, "ticks").deleteSQL()},
	})
}
