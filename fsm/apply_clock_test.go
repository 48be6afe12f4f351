package fsm

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func TestLimitsAfterClockIsSetBack(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.now = h.now.Add(job.Day)
	h.mustApply(&command.RecordUptime{})
	ahead := int64(h.now) * 1000
	h.machine.state.tables.RateLimitStates.Put("k", &record.RateLimiterRow{LastStartMicros: ahead, NextStartMicros: ahead + 7000})
	quota := new(model.Quota).WithSubmissions(10, h.now)
	quota.Limits.SubmissionsPerMinute = 10

	h.now = h.now.Add(-job.Day)
	h.mustApply(&command.RecordUptime{})
	if wait := h.machine.RateLimiter("k").NextStartMicros - int64(h.now)*1000; wait != 7000 {
		t.Errorf("the next start is in %d µs, want 7000", wait)
	}
	if used := quota.RecentSubmissions(h.now); used != 0 {
		t.Errorf("%d submissions still count toward the quota, want 0", used)
	}
}
