package feed

import (
	"testing"

	"github.com/orrery-io/orrery/fsm/internal/plantest"
)

func TestQueryPlans(t *testing.T) {
	t.Parallel()
	plantest.CheckQueryPlans(t, []plantest.Query{
		{Name: "events", SQL: sqlReadFeed},
		{Name: "size of the feed", SQL: sqlFeedRowSizes},
		{Name: "size of what a trim drops", SQL: sqlFeedBytesThrough},
		{Name: "trim of the feed", SQL: sqlTrimFeed},
	})
}
