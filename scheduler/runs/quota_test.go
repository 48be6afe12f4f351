package runs

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestLoopsStayWithinPendingJobsQuota(t *testing.T) {
	const (
		quota = 6
		loop  = `{foreach: "${{ range(12) }}", job: one, compensate: {job: undo}}`
	)
	for _, tt := range []struct {
		name, fields string
		jobs         int
	}{
		{"flat", "on_failure: stop, steps: [" + loop + "]", 12},
		{"nested", "on_failure: stop, steps: [{foreach: [1, 2, 3], steps: [" + loop + "]}]", 36},
		{"child workflows", `steps: [{foreach: "${{ range(8) }}", steps: [{workflow: other}]}]`, 96},
		{"finally", `steps: [{job: bad}], finally: [{foreach: "${{ range(12) }}", job: one}]`, 13},
		{"compensation", "on_failure: compensate, steps: [{foreach: [1, 2], steps: [" + loop + "]}, {job: bad}]", 49},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, "+tt.fields+"}", func(h *harness) {
				h.setWorkflow("other", "steps: ["+loop+"]")
				h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{PendingJobs: quota}})
				h.failingJobTypes["bad"] = true
				id, total, peak := h.startRun("{}"), 0, 0
				for jobs := h.executePendingJobs(); len(jobs) > 0; jobs = h.executePendingJobs() {
					total, peak = total+len(jobs), max(peak, len(jobs))
				}
				if state := h.getRun(id).State; !state.Ended() || total != tt.jobs || peak != quota {
					h.t.Errorf("the run is %s after %d jobs, up to %d at a time; want %d jobs, up to %d at a time", state, total, peak, tt.jobs, quota)
				}
			})
		})
	}
}

func TestDetachedRunsAreBoundedExceptInCleanup(t *testing.T) {
	const (
		start = "{workflow: other, wait: false}"
		loop  = `{foreach: "${{ range(10) }}", steps: [` + start + `]}`
	)
	for _, tt := range []struct {
		name, fields string
		detached     int64
	}{
		{"loop", "steps: [" + loop + "]", 3},
		{"one transition", "steps: [&s {workflow: other, wait: false, needs: []}, *s, *s, *s, *s]", 3},
		{"finally", "steps: [" + loop + "], finally: [" + loop + "]", 13},
		{"compensation", "on_failure: compensate, steps: [{job: one, compensate: {workflow: undo}}, " + loop + "]", 4},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runTestOnce(t, "{workflow: w, "+tt.fields+"}", true, func(h *harness) {
				h.setWorkflow("other", "steps: [{delay: 1h}]")
				h.setWorkflow("undo", "steps: ["+start+"]")
				h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{UnfinishedRuns: 2}})
				id := h.startRun("{}")
				h.executeJobsAndWantOutcome(id, job.RunFailed, job.QuotaUnfinishedRuns)
				h.wantErrorKind(id, job.CodeQuotaExceeded)
				if got := h.Machine.QuotaUsage("", 0).UnfinishedRuns; got != tt.detached {
					h.t.Errorf("got %d detached runs, want %d", got, tt.detached)
				}
			})
		})
	}
}

func TestStoredBytesCeilingFailsSteps(t *testing.T) {
	testenv.SkipIfShort(t)
	// The items run one at a time, because jobs that already exist store their results at any usage.
	const loop = `foreach: "${{ range(100) }}", limit: 1, `
	large := `job: one, with: "${{ input }}"`
	for name, tt := range map[string]struct {
		fields  string
		ceiling int64
	}{
		"jobs":       {"steps: [{" + loop + large + "}]", 1 << 20},
		"child runs": {"steps: [{" + loop + `workflow: other, with: "${{ input }}"}]`, 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			runTestInBothModes(t, "{workflow: w, "+tt.fields+"}", func(h *harness) {
				h.setWorkflow("other", "steps: [{job: one}]")
				h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 1000}})
				id := h.startRun(`{"a":"` + strings.Repeat("x", 50_000) + `"}`)
				h.executeJobsAndWantOutcome(id, job.RunFailed, job.QuotaStoredBytes)
				if got := h.Machine.QuotaUsage("", 0).StoredBytes; got < tt.ceiling-200_000 || got > tt.ceiling+400_000 {
					h.t.Errorf("got %d stored bytes, want about %d", got, tt.ceiling)
				}
			})
		})
	}
}

func TestStoredBytesQuotaLeavesRoomForCleanup(t *testing.T) {
	const steps = `steps: [{foreach: "${{ range(100) }}", job: one, with: "${{ input }}", compensate: {job: one}}]`
	runTestInBothModes(t, "{workflow: w, on_failure: compensate, "+steps+"}", func(h *harness) {
		h.MustApply(&command.SetQuotas{Limits: model.QuotaLimits{StoredBytes: 1000}})
		id := h.startRun(`{"a":"` + strings.Repeat("x", 50_000) + `"}`)
		h.executeJobsAndWantOutcome(id, job.RunFailed, job.QuotaStoredBytes)
		if r, err := h.Machine.WorkflowRun(h.t.Context(), id); err != nil || r.HasFailedCompensation() {
			h.t.Errorf("the rollback is incomplete (%v)", err)
		}
	})
}
