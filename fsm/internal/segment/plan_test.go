package segment

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/plantest"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "segment scan, newest first", SQL: sqlSegmentsDescending + " AND created_from < ? AND types = ? AND instr(words, ?) > 0 ORDER BY id DESC"},
		{Name: "segment scan, oldest first", SQL: sqlSegmentsAscending + " ORDER BY id"},
		{Name: "segment that contains a job", SQL: sqlFindSegmentByMember},
		{Name: "members of overlapping segments", SQL: sqlOverlappingMembers},
		{Name: "segments of an owner, newest first", SQL: sqlOwnedDescending + " AND id >= ? AND id < ? ORDER BY segment DESC"},
		{Name: "segments of an owner, oldest first", SQL: sqlOwnedAscending + " AND id >= ? AND id < ? ORDER BY segment"},
		{Name: "segments of an owner in a range", SQL: sqlSegmentsInRange + (&Scan{Owners: []any{"", ""}}).ownerCondition()},
		{Name: "delete owners", SQL: sqlDeleteOwners},
		{Name: "delete job rows", SQL: sqlDeleteJobRows},
	})
}
