package fsm

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestAdvanceAlertRejectsOutdatedState(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetChannel{Name: "c"})
	set := &command.SetAlert{Name: "a", Spec: model.AlertSpec{Channel: "c"}}
	h.mustApply(set)
	advance := func() command.Command {
		state := model.AlertState{Problems: []model.AlertProblem{}}
		return &command.AdvanceAlert{Name: "a", ExpectedVersion: h.machine.Alert("a").Version, State: state}
	}
	for _, changes := range [][]command.Command{{advance()}, {set}, {&command.DeleteAlert{Name: "a"}, set}} {
		outdated := advance()
		for _, c := range changes {
			h.mustApply(c)
		}
		h.mustReject(outdated, "alert_changed")
	}
	h.verifyAndHash()
}

func TestAlertsAreLimitedAndPreventNamespaceDeletion(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	h.mustApply(&command.SetNamespace{Name: "n"})
	h.applyInNamespace("n", &command.SetChannel{Name: "c"})
	h.mustApply(&command.SetChannel{Name: "c"})
	spec := model.AlertSpec{Channel: "c"}
	for i := range job.MaxAlertsPerNamespace {
		h.mustApply(&command.SetAlert{Name: fmt.Sprint("a", i), Spec: spec})
	}
	h.mustReject(&command.SetAlert{Name: "extra", Spec: spec}, "too_many_alerts")
	h.applyInNamespace("n", &command.SetAlert{Name: "extra", Spec: spec})
	for _, c := range []command.Command{&command.DeleteAlert{Name: "extra"}, &command.DeleteChannel{Name: "c"}} {
		h.mustReject(&command.DeleteNamespace{Name: "n"}, "namespace_not_empty")
		h.applyInNamespace("n", c)
	}
	h.mustApply(&command.DeleteNamespace{Name: "n"})
	if n := len(h.machine.Alerts()); n != job.MaxAlertsPerNamespace {
		t.Errorf("got %d alerts", n)
	}
}
