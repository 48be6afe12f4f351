package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

func TestLimitsAfterClockIsSetBack(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.Now = h.Now.Add(job.Day)
	h.MustApply(&command.RecordUptime{})
	ahead := int64(h.Now) * 1000
	h.Live().Tables.RateLimitStates.Put("k", &record.RateLimiterRow{LastStartMicros: ahead, NextStartMicros: ahead + 7000})
	quota := new(model.Quota).WithSubmissions(10, h.Now)
	quota.Limits.SubmissionsPerMinute = 10

	h.Now = h.Now.Add(-job.Day)
	h.MustApply(&command.RecordUptime{})
	if wait := h.Machine.RateLimiter("k").NextStartMicros - int64(h.Now)*1000; wait != 7000 {
		t.Errorf("the next start is in %d µs, want 7000", wait)
	}
	if used := quota.RecentSubmissions(h.Now); used != 0 {
		t.Errorf("%d submissions still count toward the quota, want 0", used)
	}
}
