package health

import (
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// residentWarningPercent is how full the memory for resident rows may get without a warning.
const residentWarningPercent = 80

// checkResidentMemory names no node in its condition, because every node holds the same rows.
func (f *clusterFindings) checkResidentMemory(memory fsm.ResidentMemory) {
	percent := 100 * memory.UsedBytes / memory.LimitBytes
	if percent < residentWarningPercent {
		return
	}
	f.add(api.Condition{
		Kind:     api.ConditionResidentMemoryLow,
		Severity: api.SeverityWarning,
		Cause: fmt.Sprintf("Definitions and keys use %d%% of the %s that is reserved for them, and the largest part is %s. "+
			"At 100%%, new schedules, workflows and queues are rejected.", percent, textutil.FormatBytes(memory.LimitBytes), memory.Largest),
		Fix: "To make room, " + memory.Remedy + ".",
	})
}
