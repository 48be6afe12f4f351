//go:build long

package retention

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

func TestTrimmingKeepsUpAndFreesPages(t *testing.T) {
	runSizeTest(t, func(t *testing.T, s *sizeTest) {
		var ids []job.ID
		runForOneSecond := func() {
			for range 20 {
				ids = append(ids, s.completeJobs(50, model.Spec{}, true)...)
				advanceClock(50 * time.Millisecond)
			}
		}
		empty := s.usedBytes()
		for range 12 {
			runForOneSecond()
		}
		limit := s.usedBytes()
		s.setLimit(limit)
		advanceClock(minKeep.Duration())
		for range 8 {
			runForOneSecond()
			// A step counts uncompressed sizes, so the database stays a few seconds of jobs above its target.
			if _, unmet := s.service.SizeStatus(); unmet || s.usedBytes() > limit+5<<20 {
				t.Fatalf("%d bytes used (unmet: %t), want about %d", s.usedBytes(), unmet, limit)
			}
		}
		s.setLimit(1)
		advanceClock(6 * time.Minute)
		s.expect("trimmed", ids...)
		stored, quota := s.usedBytes()-empty, s.Machine.QuotaUsage("", job.TimeOf(time.Now())).StoredBytes
		if n := int64(len(ids)); stored > 300*n || quota > 700*n {
			t.Errorf("a trimmed job takes %d bytes with its key and events, and %d bytes of quota; want at most 300 and 700", stored/n, quota/n)
		}
	})
}
