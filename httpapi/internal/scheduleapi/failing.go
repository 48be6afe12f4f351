package scheduleapi

import (
	"sync"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// failingTest reports whether a schedule has failed, has missed a tick, or is overdue, hung or blocked.
type failingTest func(*model.Schedule) bool

// newFailingTest returns the test for one request. It runs the health checks at most once, and only if necessary.
func (h *Handler) newFailingTest(x *rest.Exchange) failingTest {
	now := h.Machine.Now()
	settings := h.Machine.Settings().EffectiveSettings()
	stuck := sync.OnceValue(func() map[string]bool { return h.stuckSchedules(x) })

	return func(row *model.Schedule) bool {
		if outcomes := row.OutcomesOrZero(); outcomes.ConsecutiveFailures > 0 || outcomes.MissedTicks > 0 {
			return true
		}
		if health.IsOverdue(h.Machine, row, now) {
			return true
		}
		return health.MayBeStuck(row, settings, now) && stuck()[row.Name]
	}
}

// stuckSchedules returns the names of the namespace's hung and blocked schedules, except those whose wait is planned.
func (h *Handler) stuckSchedules(x *rest.Exchange) map[string]bool {
	if h.CheckHealth == nil {
		return nil
	}

	names := map[string]bool{}
	for _, c := range h.CheckHealth(x.Context()).Conditions {
		isStuck := c.Kind == api.ConditionScheduleHung || c.Kind == api.ConditionScheduleBlocked
		if isStuck && c.Severity != api.SeverityInfo && model.StoredNamespace(c.Namespace) == x.Namespace {
			names[c.Schedule] = true
		}
	}
	return names
}
