package fsm_test

import (
	"encoding/base64"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// BenchmarkReadSegmentJobs reads completed jobs that are stored in segments. The database has
// ORRERY_BENCH_JOBS jobs (default 100,000), each with a different payload.
func BenchmarkReadSegmentJobs(b *testing.B) {
	n, _ := strconv.Atoi(os.Getenv("ORRERY_BENCH_JOBS"))
	if n == 0 {
		n = 100_000
	}
	m := benchMachine(b)
	r := rand.New(rand.NewPCG(1, 2))
	g := &lifecycleGenerator{lastIndex: 1, now: 1_700_000_000_000}
	for done := 0; done < n; done += jobsPerEntry {
		applyAll(b, m, g.nextWithPayload(b, func() job.JSON {
			bytes := make([]byte, 148)
			for i := range bytes {
				bytes[i] = byte(r.Uint32())
			}
			return job.JSON(`"` + base64.StdEncoding.EncodeToString(bytes) + `"`)
		}))
		if done/jobsPerEntry%4 == 3 {
			if err := m.Flush(b.Context()); err != nil {
				b.Fatal(err)
			}
		}
	}
	if err := m.Flush(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.Run("job", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := m.Job(b.Context(), 1+job.ID(r.IntN(n))); err != nil {
				b.Fatal(err)
			}
		}
	})
	middle := g.now - 1000
	for _, f := range []model.JobFilter{{}, {Types: []string{"email.send"}, CreatedBefore: middle}, {Types: []string{"none"}}} {
		b.Run(f.String(), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if _, err := m.Query().ListJobs(b.Context(), f, 0, 50, 500*time.Millisecond); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
