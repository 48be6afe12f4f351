package segment

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/plantest"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "segments that may contain a job", SQL: sqlFindSegments},
		{Name: "segment scan, newest first", SQL: sqlSegmentsDescending + " AND created_from < ? AND types = ? AND instr(words, ?) > 0 ORDER BY id DESC"},
		{Name: "segment scan, oldest first", SQL: sqlSegmentsAscending + " ORDER BY id"},
		{Name: "delete job rows", SQL: sqlDeleteJobRows},
	})
}
