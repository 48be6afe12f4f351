package alerts

import (
	"fmt"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func warningIn(namespace, name string) api.Condition {
	c := warning(name)
	c.Namespace = namespace
	return c
}

func TestNoisyNamespaceHidesNoOther(t *testing.T) {
	run(t, func(t *testing.T, h *harness) {
		h.set(model.AlertSpec{AllNamespaces: true})
		report := func(list ...api.Condition) {
			for i := range 50 {
				list = append(list, warningIn("noisy", fmt.Sprint("q", i)))
			}
			h.setConditions(list...)
		}
		report()
		h.want(2*time.Minute, "Warning: q0")
		report(warning("payroll"))
		h.want(2*time.Minute, "Warning: 1 other no_agent problem, such as: payroll")
		report(warning("wages"))
		h.want(2*time.Minute, "Warning: 1 other no_agent problem, such as: wages")
		h.failover()
		h.want(2 * time.Minute)
		report()
		h.want(2*time.Minute, "No longer reported (recovery is not checked for grouped problems): 1 other")

		var many []api.Condition
		for i := range 2 * maxEntries {
			many = append(many, warningIn(fmt.Sprint("n", i), fmt.Sprint(i)))
		}
		report(many...)
		h.take(time.Minute)
		if n := len(h.Machine.Alert("a").State.Problems); n != maxEntries+1 {
			t.Errorf("got %d entries", n)
		}
	})
}

func TestIncompleteCheckIsReported(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.createSchedule()
		h.MustApply(setAlert("a", model.AlertSpec{Queue: "payroll"}), setAlert("unaffected", model.AlertSpec{Schedule: "backup"}))
		h.setReport(api.HealthReport{Unchecked: []string{api.ConditionNoAgent}, UncheckedIn: map[string][]string{api.ConditionNoAgent: {job.DefaultNamespace}}})
		h.want(time.Minute)
		h.want(time.Minute, "Critical: The check for no_agent is incomplete")
		h.failover()
		h.want(3 * time.Minute)
		h.setConditions()
		h.want(2*time.Minute, "Resolved")
	})
}

func TestWorkingChannelOvertakesSlowOnes(t *testing.T) {
	for _, namespaces := range []int{1, 5} {
		t.Run(fmt.Sprint(namespaces), func(t *testing.T) {
			run(t, func(t *testing.T, h *harness) {
				for i := range 60 {
					name, namespace := fmt.Sprint("slow", i), ""
					if namespaces > 1 {
						namespace = fmt.Sprint("n", i%namespaces)
						h.MustApply(&command.SetNamespace{Name: namespace})
					}
					h.applyAs("", namespace, &command.SetChannel{Name: name})
					h.applyAs("", namespace, setAlert(name, model.AlertSpec{Channel: name, AllNamespaces: true}))
				}
				h.setConditions(warning("x"))
				h.want(20 * time.Second)
				h.set(model.AlertSpec{})
				h.want(40*time.Second, "Warning: x")
			})
		})
	}
}

func (h *harness) applyAs(actor, namespace string, c command.Command) {
	h.t.Helper()
	if r, err := h.Propose(h.t.Context(), command.Item{Actor: actor, Namespace: namespace, Command: c}); err != nil || r[0].Err != nil {
		h.t.Fatal(r, err)
	}
}

func TestTenantCannotRedirectClusterConditions(t *testing.T) {
	run(t, func(_ *testing.T, h *harness) {
		h.MustApply(&command.SetIdentity{Name: "tenant", Roles: []model.RoleBinding{{Role: access.RoleAdmin, Namespace: "default"}}})
		h.set(model.AlertSpec{})
		h.applyAs("tenant", "", &command.SetChannel{Name: "ops"})
		h.setConditions(api.Condition{ID: "disk", Kind: api.ConditionDiskLow, Severity: api.SeverityCritical, Cause: "disk"}, warning("x"))
		h.want(2*time.Minute, "Warning: x")
		h.MustApply(&command.SetChannel{Name: "ops"})
		h.want(time.Minute, "Critical: disk")
	})
}
