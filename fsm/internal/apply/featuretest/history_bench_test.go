package featuretest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
)

// BenchmarkHistory fills every period for 20 series. It measures a query for a week and the week
// before, and reports the disk space of a series.
func BenchmarkHistory(b *testing.B) {
	const seriesCount = 20
	for _, load := range []struct {
		name               string
		nameBytes, samples int
		doublings          float64 // the spread of the durations
	}{{"sparse", 20, 1, 1}, {"busy", 20, 1000, 7}, {"worst", 92, 2000, 31}} {
		b.Run(load.name, func(b *testing.B) {
			h, rnd := machinetest.New(b, fsm.Config{}), rand.New(rand.NewPCG(1, 1))
			var stats record.HistoryStats
			for range load.samples {
				d := job.Duration(8 * math.Exp2(rnd.Float64()*load.doublings))
				stats.Completed++
				stats.Wait.Add(d)
				stats.Run.Add(d)
			}
			size := func() (n int64) {
				h.Flush()
				if err := h.Live().DB.LookupRow(b.Context(), "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size", nil, &n); err != nil {
					b.Fatal(err)
				}
				return n
			}
			before := size()
			for _, r := range slices.Backward(record.HistoryResolutions[:]) {
				for range r.Kept {
					h.Now = h.Now.Add(r.Step)
					h.MustApply(&command.RecordUptime{})
					for i := range seriesCount {
						h.Live().Tables.History.Edit(record.SeriesKey{Type: fmt.Sprintf("%0*d", load.nameBytes, i), Queue: "default"}).Merge(&stats)
					}
					h.Flush()
				}
			}
			for b.Loop() {
				readHistory(h, 7*job.Day, query.HistoryQuery{GroupBy: "type", Compare: true})
			}
			b.ReportMetric(float64(size()-before)/seriesCount, "bytes/series")
		})
	}
}
