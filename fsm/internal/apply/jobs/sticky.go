package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// stickyRefreshInterval is the minimum time between updates to the last-used time of a sticky
// placement key. Updating the time on every dispatch would cause too many writes.
const stickyRefreshInterval = job.Hour

// recordStickyAgent records that j's sticky placement key, if any, is assigned to j's agent.
func (a *dispatchApplier) recordStickyAgent(j *model.Job) {
	if j.Placement == "" {
		return
	}
	placement, _ := model.ParsePlacement(j.Placement)
	if placement.Strategy != model.Sticky {
		return
	}

	key := model.KeyOf(j.Namespace, placement.Argument)
	old := a.stickyKeys.Row(key)
	isCurrent := old != nil && old.Agent == j.Agent && a.Now.Sub(old.UsedAt) < stickyRefreshInterval
	if !isCurrent {
		a.stickyKeys.Put(key, &record.StickyRow{Agent: j.Agent, UsedAt: a.Now})
	}
}

// pruneStickyKeys deletes the sticky keys that have not been used since c.UnusedSince.
func (a *dispatchApplier) pruneStickyKeys(c *command.PruneStickyKeys) *job.Error {
	tables.RemoveWhere(a.stickyKeys, func(r *record.StickyRow) bool { return r.UsedAt < c.UnusedSince })
	return nil
}
