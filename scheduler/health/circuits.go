package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

func (c *Checker) checkCircuits(_ context.Context, n *namespace) error {
	open := sliceutil.Filter(n.types, func(t *model.Type) bool { return t.CircuitOpenedAt != 0 })
	if len(open) == 0 {
		return nil
	}

	pending := map[string]int64{}
	for _, row := range c.cfg.Machine.JobCountsByQueueAndType(n.storedName) {
		pending[row.Type] += row.CountsByState[job.Pending]
	}

	for _, t := range open {
		n.add(api.Condition{
			Kind:     api.ConditionCircuitOpen,
			Severity: api.SeverityWarning,
			Type:     t.Name,
			Count:    pending[t.Name],
			Since:    t.CircuitOpenedAt,
			Cause:    fmt.Sprintf("The circuit breaker has stopped jobs of type %s because most of them failed.", t.Name),
			Error:    textutil.SingleLine(t.CircuitError),
			Fix:      "Fix the cause of the error. Dispatch resumes automatically when a probe job succeeds.",
		})
	}
	return nil
}
