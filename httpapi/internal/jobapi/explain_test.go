package jobapi

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler"
)

// TestExplainRescheduledJob checks that the explanation shows the job's current ready time,
// regardless of what the job was waiting for before it was rescheduled.
func TestExplainRescheduledJob(t *testing.T) {
	t.Parallel()
	now := job.TimeOf(time.Now())
	later := now.Add(job.Hour)
	for name, j := range map[string]*model.Job{
		"sleeping step":   {Spec: &model.Spec{}, Steps: &job.Steps{Suspended: true, Waits: []job.StepWait{{Step: "sleep 1", Until: now - 1}}}},
		"signal":          {Spec: &model.Spec{}, Steps: &job.Steps{Suspended: true, Waits: []job.StepWait{{Step: "signal 1", Signal: "go"}}}},
		"full collection": {Spec: &model.Spec{Collect: &job.Collect{Max: 2}}},
	} {
		j.State, j.ReadyAt = job.Scheduled, later
		var e Explainer
		new(Handler).ExplainJobState(t.Context(), &e, j, now)
		if got := strings.Join(e.Reasons, "; "); !strings.Contains(got, later.String()) {
			t.Errorf("%s: %q does not mention %s", name, got, later)
		}
	}
}

func TestExplainClusterWideHold(t *testing.T) {
	t.Parallel()
	until := job.TimeOf(time.Now())
	for want, reason := range map[string]scheduler.WaitReason{
		"wait until " + until.String(): {Kind: scheduler.RestoreHold, Until: until},
		"disk space":                   {Kind: scheduler.DiskCritical},
	} {
		var e Explainer
		e.ExplainPending(&model.Job{Spec: &model.Spec{}}, []scheduler.WaitReason{reason}, nil)
		if got := fmt.Sprint(e.Suggestions); len(e.Suggestions) != 1 || !strings.Contains(got, want) {
			t.Errorf("%s: got suggestions %s, want one with %q", reason.Kind, got, want)
		}
	}
}
