package featuretest

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/server"
)

// BenchmarkRestart measures the time until a restarted node is ready, with and without schedules
// that are not yet due. The difference is the cost of loading the schedules.
func BenchmarkRestart(b *testing.B) {
	for _, n := range []int{0, 100_000} {
		b.Run(fmt.Sprint("schedules=", n), func(b *testing.B) {
			cfg := server.Config{Data: b.TempDir(), Version: "bench"}
			s, components := newNode(b, cfg)
			stop := runNode(b, s)
			now := job.TimeOf(time.Now())
			spec := model.ScheduleSpec{Expressions: []string{"0 3 1 1 *"}, Timezone: "Europe/Berlin", Template: model.Template{Spec: model.Spec{Type: "report", Payload: job.JSON(`{"for":"everybody"}`)}}}
			model.NormalizeScheduleSpec(&spec)
			for i := 0; i < n; i += 500 {
				items := make([]command.Item, 500)
				for k := range items {
					items[k].Command = &command.SetSchedule{Name: fmt.Sprint("schedule-", i+k), Spec: spec, IntervalAnchor: now, TickCursor: now, NextTickAt: now.Add(300 * job.Day)}
				}
				if _, err := components.RaftNode.Propose(b.Context(), items...); err != nil {
					b.Fatal(err)
				}
			}
			stop()
			for b.Loop() {
				s, components = newNode(b, cfg)
				stop = runNode(b, s)
				b.StopTimer()
				if got := len(components.Machine.Schedules()); got != n {
					b.Fatalf("got %d schedules, want %d", got, n)
				}
				stop()
				b.StartTimer()
			}
		})
	}
}
