package schedules

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// Components holds the parts of this package that other packages use.
type Components struct {
	Schedules *Applier
	Ticks     *TickApplier
	Trees     *treeReader
	Turns     *TurnQueue

	Handlers []entry.Handler
}

// New connects the components of this package.
func New(ctx *entry.Context, t *tables.Set, stores *store.Components, jobRules *jobs.Components, runRules *runs.Components) *Components {
	outcomes := &outcomeRecorder{Context: ctx, tickRows: t.Ticks}
	turns := &TurnQueue{
		Context:      ctx,
		scheduleRows: t.Schedules,
		jobs:         stores.Jobs,
		runs:         stores.Runs,
		control:      jobRules.Control,
		inbox:        runRules.Inbox,
		trees:        &treeReader{jobs: stores.Jobs, runs: stores.Runs, steps: jobRules.StepRows, items: t.RunItems},
	}

	schedules := &Applier{
		Context:  ctx,
		rows:     t.Schedules,
		tickRows: t.Ticks,
		owners:   stores.Owners,
		turns:    turns,
		outcomes: outcomes,
	}
	ticks := &TickApplier{
		Context:      ctx,
		scheduleRows: t.Schedules,
		audit:        stores.Audit,
		jobs:         stores.Jobs,
		runs:         stores.Runs,
		quotas:       stores.Quotas,
		dedup:        jobRules.Dedup,
		workflows:    runRules.Workflows,
		turns:        turns,
		outcomes:     outcomes,
		schedules:    schedules,
	}
	schedules.afterEdit = ticks.rerouteJobs

	return &Components{
		Schedules: schedules,
		Ticks:     ticks,
		Trees:     turns.trees,
		Turns:     turns,
		Handlers:  slices.Concat(schedules.commands(), ticks.commands()),
	}
}
