package runs

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// Components holds the parts of this package that other packages use.
type Components struct {
	Workflows   *WorkflowApplier
	Chains      *runChainer
	Inbox       *Inbox
	Transitions *TransitionApplier

	Handlers []entry.Handler
}

// New connects the components of this package.
func New(ctx *entry.Context, t *tables.Set, stores *store.Components, jobRules *jobs.Components) *Components {
	workflows := &WorkflowApplier{
		Context:     ctx,
		rows:        t.Workflows,
		storedBytes: t.StoredBytes,
		versions:    t.WorkflowVersions,
		owners:      stores.Owners,
		runs:        stores.Runs,
		quotas:      stores.Quotas,
	}
	locks := &rolloutLocker{Context: ctx, rows: t.RolloutLocks, runs: stores.Runs}
	chains := &runChainer{Context: ctx, runs: stores.Runs, quotas: stores.Quotas, workflows: workflows}
	inbox := &Inbox{
		Context: ctx,
		items:   t.RunItems,
		runs:    stores.Runs,
		quotas:  stores.Quotas,
		locks:   locks,
	}
	transitions := &TransitionApplier{
		jobs:        stores.Jobs,
		Context:     ctx,
		runs:        stores.Runs,
		quotas:      stores.Quotas,
		submissions: jobRules.Submissions,
		control:     jobRules.Control,
		workflows:   workflows,
		locks:       locks,
		chains:      chains,
		inbox:       inbox,
	}
	runCommands := &runApplier{
		Context:     ctx,
		items:       t.RunItems,
		keys:        t.IdempotencyAndDedupKeys,
		runs:        stores.Runs,
		quotas:      stores.Quotas,
		workflows:   workflows,
		locks:       locks,
		chains:      chains,
		inbox:       inbox,
		transitions: transitions,
	}

	return &Components{
		Workflows:   workflows,
		Chains:      chains,
		Inbox:       inbox,
		Transitions: transitions,
		Handlers: slices.Concat(
			workflows.commands(),
			inbox.commands(),
			transitions.commands(),
			runCommands.commands(),
		),
	}
}
