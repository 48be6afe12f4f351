package featuretest

import (
	"testing"
	"unsafe"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFailuresWaitForTheirHandlers(t *testing.T) {
	h := machinetest.New(t, fsm.Config{})
	id := h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.OnFailure = "cleanup" })).Job
	failJob(h, id)
	h.MustApply(&command.Retry{Job: id})
	failJob(h, id)
	h.Reopen()

	// The second creator has been deleted.
	for i, creator := range []string{"", "gone"} {
		if r := h.MustApply(&command.Delete{Jobs: []job.ID{id}}); r.AffectedCount != 0 {
			t.Fatal("the job was deleted before it had its handlers")
		}

		c := &command.CreateFailureHandler{Job: id, FailureRev: h.Job(id).Relations.UnhandledFailures[0].Rev}
		c.Spec = model.Spec{Type: "cleanup", Queue: job.DefaultQueue, MaxAttempts: 1, CreatedBy: creator}
		h.MustApply(c)
		h.MustApply(c)

		handler := h.Job(h.Machine.LastID())
		isDenied := handler.State == job.Failed && handler.Error.Kind == "permission_denied"
		if handler.ID != id+job.ID(i+1) || handler.ID != h.Job(id).FailureHandler || handler.FailureOf.ID != id || isDenied != (creator != "") {
			t.Errorf("got the handler %+v for failure %d", handler, i+1)
		}
	}

	if r := h.MustApply(&command.Delete{Jobs: []job.ID{id}}); r.AffectedCount != 1 {
		t.Error("the job was not deleted after it had its handlers")
	}
}

func TestNewInputNeedsPermissionForTheFailureHandler(t *testing.T) {
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetIdentity{Name: "ann", Roles: []model.RoleBinding{{Role: "operator", Namespace: "default", Types: []string{"mail.*"}}}})

	for handler, wantDenied := range map[string]bool{"mail.failed": false, "refund": true} {
		f := stepsFixture{h, h.MustApply(machinetest.SubmitCommand(func(s *model.Spec) { s.Type, s.OnFailure = "mail.send", handler })).Job}
		f.dispatch()

		c := &command.ContinueJob{Job: f.id, Fence: f.fence(), Next: model.Continuation{Payload: job.JSON(`2`)}}
		if err := h.ApplyItems(command.Item{Actor: "ann", Command: c})[0].Err; (err != nil) != wantDenied {
			t.Errorf("got the error %v with the handler %s", err, handler)
		}
	}
}

// Every change copies the row, so the next size class of Go's allocator costs throughput.
func TestJobRowKeepsItsSizeClass(t *testing.T) {
	const mallocHeader = 8
	if row, spec := unsafe.Sizeof(model.Job{}), unsafe.Sizeof(model.Spec{}); row+mallocHeader > 640 || spec+mallocHeader > 704 {
		t.Errorf("a job has %d bytes and its spec has %d", row, spec)
	}
}
