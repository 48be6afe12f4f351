package tables

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/plantest"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "a job by id", SQL: sqlGetJob},
		{Name: "an idempotency key", SQL: sqlGetKey},
		{Name: "the head of a log", SQL: sqlGetLogHead},
		{Name: "a chunk of a log", SQL: sqlGetLogChunk},
		{Name: "a batch by id", SQL: sqlGetBatch},
		{Name: "a run by id", SQL: sqlGetRun},
		{Name: "an item of a run", SQL: sqlGetRunItem},
		{Name: "delete of the head of a log", SQL: tableSpecNamed(t, "log_heads").deleteSQL()},
		{Name: "delete of an entry of a history", SQL: tableSpecNamed(t, "ticks").deleteSQL()},
	})
}
