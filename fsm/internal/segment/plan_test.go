package segment

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/plantest"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "the segments that may have a job", SQL: sqlFindSegments},
		{Name: "segments to look at, newest first", SQL: sqlSegmentsDescending + " AND created_from < ? AND types = ? AND instr(words, ?) > 0 ORDER BY id DESC"},
		{Name: "segments to look at, oldest first", SQL: sqlSegmentsAscending + " ORDER BY id"},
		{Name: "delete of jobs", SQL: sqlDeleteJobRows},
	})
}
