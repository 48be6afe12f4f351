package store

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/tables"
)

// Components holds the parts of this package that other packages use.
type Components struct {
	Owners   *Owners
	History  *HistoryRecorder
	Audit    *AuditLog
	Subjects *AuditDescriber
	Jobs     *Jobs
	Runs     *Runs
	Quotas   *Quotas

	Handlers []entry.Handler
}

// New connects the components of this package.
func New(ctx *entry.Context, t *tables.Set) *Components {
	owners := &Owners{Context: ctx, rows: t.ResourceOwners}
	history := &HistoryRecorder{Context: ctx, rows: t.History, periods: t.HistoryPeriods}
	subjects := &AuditDescriber{Context: ctx, tables: t}
	audit := &AuditLog{
		Context:        ctx,
		describer:      subjects,
		rows:           t.Audit,
		streams:        t.AuditStreams,
		accessState:    t.AccessState,
		setAccessState: t.SetAccessState,
	}
	jobs := &Jobs{
		Context:     ctx,
		rows:        t.Jobs,
		errorGroups: t.ErrorGroups,
		queueRows:   t.Queues,
		runRows:     t.Runs,
		storedBytes: t.StoredBytes,
		typeCounts:  t.TypeCounts,
		findAgent:   t.Agents.Row,
		history:     history,
		Results:     &resultRecorder{Context: ctx, rows: t.ResultLogs},
	}
	runs := &Runs{Context: ctx, rows: t.Runs, items: t.RunItems, storedBytes: t.StoredBytes}
	quotas := &Quotas{Context: ctx, rows: t.Quotas, storedBytes: t.StoredBytes, usage: t.Usage, runs: runs}
	return &Components{
		Owners:   owners,
		History:  history,
		Audit:    audit,
		Subjects: subjects,
		Jobs:     jobs,
		Runs:     runs,
		Quotas:   quotas,
		Handlers: slices.Concat(
			owners.commands(),
			history.commands(),
			jobs.Results.commands(),
			audit.commands(),
			quotas.commands(),
		),
	}
}
