package schedules

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFarFutureScheduleDoesNotOverflow(t *testing.T) {
	q := newScheduleQueue()
	q.add(&model.Schedule{Name: "late", Next: job.TimeOf(time.Date(2500, 1, 1, 0, 0, 0, 0, time.UTC))})
	now := job.TimeOf(time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC))
	if due, wait := q.popDue(now); due != nil || wait < 290*365*24*time.Hour {
		t.Errorf("popDue = %v, %s; want nil and a wait of at least 290 years", due, wait)
	}
}
