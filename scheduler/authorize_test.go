package scheduler

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestJobDisplacesOnlyJobsInItsScope(t *testing.T) {
	t.Parallel()
	for _, policy := range []job.WhenFull{job.CancelOldest, job.KeepNewest} {
		t.Run(policy.String(), func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				submit := func(scope string) job.ID {
					spec := concurrencyLimitedSpec("k", 1)
					spec.Concurrency[0].WhenFull, spec.DisplacementScope = policy, scope
					id := h.submitJob(spec)
					h.advanceClock(100 * time.Millisecond)
					return id
				}
				a := h.connectAgent("a", 10)
				running := submit("")
				a.acceptOnlyDispatch()
				bobs, annsFirst, annsSecond := submit("bob"), submit("ann"), submit("ann")
				if h.getJob(running).CancelRequested {
					h.t.Error("a job outside the scope was cancelled")
				}
				h.wantJobState(bobs, job.Pending)
				h.wantJobState(annsFirst, job.Cancelled)
				h.wantJobState(annsSecond, job.Pending)
			})
		})
	}
}

func TestLocalSchedulePausesWhileItsIdentityIsDenied(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		grant := func(role string) {
			h.mustApply(&command.SetIdentity{Name: "ops", Roles: []model.RoleBinding{{Role: role, Namespace: job.DefaultNamespace}}})
		}
		grant("operator")
		spec := model.ScheduleSpec{Expressions: []string{"* * * * *"}, Agent: "a", RunAs: "ops", Template: model.Template{Spec: specWithTestDefaults(model.Spec{})}}
		model.NormalizeScheduleSpec(&spec)
		h.mustApply(&command.SetSchedule{Name: "s", Spec: spec})
		a := h.connectAgent("a", 1)
		a.sendMessages(wire.Message{Schedules: &wire.ScheduleSync{}})
		wantPaused := func(want bool) {
			h.advanceClock(time.Second)
			var got struct {
				Name   string
				Paused bool
			}
			for _, m := range a.peekInbox() {
				if m.Schedules != nil {
					if err := json.Unmarshal(m.Schedules.LocalSchedules[0].ScheduleJSON, &got); err != nil {
						h.t.Fatal(err)
					}
				}
			}
			if got.Name != "s" || got.Paused != want {
				h.t.Errorf("the agent last received %+v, want paused = %t", got, want)
			}
		}
		wantPaused(false)
		grant("viewer")
		wantPaused(true)
		grant("operator")
		wantPaused(false)
	})
}
