package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

// TestPauseLimit checks that a job is never dispatched while its limit key is paused, even if the
// leader assigned the job before it saw the pause.
func TestPauseLimit(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	named := func(change func(*model.Spec)) *command.Submit {
		c := machinetest.SubmitCommand(nil)
		change(&c.Spec)
		c.Assign = &command.Assignment{Agent: "a"}
		return c
	}
	jobs := []*command.Submit{
		named(func(s *model.Spec) { s.Concurrency = []job.Concurrency{{Key: "tenant:a", Limit: 9}} }),
		named(func(s *model.Spec) { s.Rate = []job.Rate{{Key: "tenant:a"}} }),
		named(func(s *model.Spec) { s.FairnessKey = "tenant:a" }),
	}
	for _, key := range []string{"tenant:a", "tenant:*"} {
		h.MustApply(&command.PauseLimit{Key: key, Paused: true, Reason: "moving"})
		h.Reopen()
		for _, c := range jobs {
			r := h.MustApply(new(*c))
			if r.Dispatched {
				t.Errorf("%s is paused, but job %d was dispatched on submission", key, r.Job)
			}
			h.MustReject(&command.Dispatch{Job: r.Job, Assign: *c.Assign}, fsm.CodeDispatchPaused)
		}
		if r := h.MustApply(named(func(s *model.Spec) { s.FairnessKey = "b" })); !r.Dispatched {
			t.Errorf("pausing %s blocked a job with a different key", key)
		}
		h.MustApply(&command.PauseLimit{Key: key, Until: 7}) // ignored: Until does not match the end time of the current pause
		if l, _ := h.Machine.Limit(model.Key(key)); l == nil || l.Paused == nil {
			t.Errorf("%s was resumed by a stale expiry", key)
		}
		h.MustApply(&command.PauseLimit{Key: key})
		if l, there := h.Machine.Limit(model.Key(key)); there {
			t.Errorf("limit %s still has a row after resuming: %+v", key, l)
		}
		if r := h.MustApply(new(*jobs[0])); !r.Dispatched {
			t.Errorf("the job was not dispatched after %s was resumed", key)
		}
	}
}
