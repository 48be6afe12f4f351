package agents

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// Components holds the parts of this package that other packages use.
type Components struct {
	Twins       *TwinApplier
	Identities  *IdentityApplier
	Enrollments *EnrollmentApplier

	Handlers []entry.Handler
}

// New connects the components of this package.
func New(ctx *entry.Context, t *tables.Set, stores *store.Components) *Components {
	twins := &TwinApplier{Context: ctx, rows: t.Twins, findAgent: t.Agents.Row}
	agents := &agentApplier{
		Context:        ctx,
		rows:           t.Agents,
		findEnrollment: t.Enrollment,
		quotas:         stores.Quotas,
		twins:          twins,
	}
	identities := &IdentityApplier{
		Context:        ctx,
		rows:           t.Identities,
		joinTokens:     t.JoinTokens,
		revokedKeys:    t.RevokedKeys,
		tokens:         t.Tokens,
		accessState:    t.AccessState,
		setAccessState: t.SetAccessState,
		owners:         stores.Owners,
	}
	enrollments := &EnrollmentApplier{Context: ctx, tables: t, agents: agents, identities: identities}
	watchTokens := &watchTokenApplier{Context: ctx, rows: t.WatchTokens}

	return &Components{
		Twins:       twins,
		Identities:  identities,
		Enrollments: enrollments,
		Handlers: slices.Concat(
			twins.commands(),
			agents.commands(),
			identities.commands(),
			enrollments.commands(),
			watchTokens.commands(),
		),
	}
}
