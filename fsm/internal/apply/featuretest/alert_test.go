package featuretest

import (
	"fmt"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestAdvanceAlertRejectsOutdatedState(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetChannel{Name: "c"})
	set := &command.SetAlert{Name: "a", Spec: model.AlertSpec{Channel: "c"}}
	h.MustApply(set)
	advance := func() command.Command {
		state := model.AlertState{Problems: []model.AlertProblem{}}
		return &command.AdvanceAlert{Name: "a", ExpectedVersion: h.Machine.Alert("a").Version, State: state}
	}
	for _, changes := range [][]command.Command{{advance()}, {set}, {&command.DeleteAlert{Name: "a"}, set}} {
		outdated := advance()
		for _, c := range changes {
			h.MustApply(c)
		}
		h.MustReject(outdated, "alert_changed")
	}
	h.VerifyAndHash()
}

func TestAlertsAreLimitedAndPreventNamespaceDeletion(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	h.MustApply(&command.SetNamespace{Name: "n"})
	applyInNamespace(h, "n", &command.SetChannel{Name: "c"})
	h.MustApply(&command.SetChannel{Name: "c"})
	spec := model.AlertSpec{Channel: "c"}
	for i := range job.MaxAlertsPerNamespace {
		h.MustApply(&command.SetAlert{Name: fmt.Sprint("a", i), Spec: spec})
	}
	h.MustReject(&command.SetAlert{Name: "extra", Spec: spec}, "too_many_alerts")
	applyInNamespace(h, "n", &command.SetAlert{Name: "extra", Spec: spec})
	for _, c := range []command.Command{&command.DeleteAlert{Name: "extra"}, &command.DeleteChannel{Name: "c"}} {
		h.MustReject(&command.DeleteNamespace{Name: "n"}, "namespace_not_empty")
		applyInNamespace(h, "n", c)
	}
	h.MustApply(&command.DeleteNamespace{Name: "n"})
	if n := len(h.Machine.Alerts()); n != job.MaxAlertsPerNamespace {
		t.Errorf("got %d alerts", n)
	}
}
