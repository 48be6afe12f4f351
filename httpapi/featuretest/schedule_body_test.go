package featuretest

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/scheduleapi"
	"github.com/orrery-io/orrery/internal/model"
)

// BenchmarkListSchedules measures listing one page out of 10,000 schedules: the first page, a page
// in the middle, and a search without matches.
func BenchmarkListSchedules(b *testing.B) {
	t := newTestAPI(b)
	for i := range 10_000 {
		spec := model.ScheduleSpec{
			Expressions: []string{fmt.Sprintf("%d %d * * MON-FRI", i%60, i/60%24)}, Timezone: "Europe/Berlin",
			Template: model.Template{Spec: model.Spec{Type: "report", Payload: job.JSON(`{"a":1}`)}},
		}
		model.NormalizeScheduleSpec(&spec)
		c, err := scheduleapi.NewSetScheduleCommand(fmt.Sprintf("s%05d", i), nil, &spec, 1_800_000_000_000)
		if err != nil {
			b.Fatal(err)
		}
		t.propose(c)
	}
	for name, query := range map[string]string{"first": "", "none_of_them": "&text=nothing", "in_the_middle": "&cursor=" + rest.EncodeNameCursor("s05000", "schedules?")} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if r := t.get("/v1/schedules?limit=50" + query); r.status != 200 {
					b.Fatalf("%s", r.body)
				}
			}
		})
	}
}
