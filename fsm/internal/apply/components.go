package apply

import (
	"slices"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/agents"
	"github.com/orrery-io/orrery/fsm/internal/apply/attempts"
	"github.com/orrery-io/orrery/fsm/internal/apply/children"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/resources"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/schedules"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/fsm/internal/requestlog"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/internal/model"
)

// State is the replicated data that commands read and change.
type State struct {
	Meta       *entry.Meta
	Versions   *entry.SchemaVersions
	Tables     *tables.Set
	RequestLog *requestlog.Log // may be nil if no item has a request ID
}

// New connects the components that apply commands to state. Each component gets the tables and
// the other components that it uses, and nothing else.
//
// A component can use only those that are created before it. The two lists of observers are the only
// calls in the other direction: through them, a change to a job or run reaches related resources.
func New(state State) *Applier {
	ctx := &entry.Context{
		SchemaVersions: state.Versions,
		Settings:       state.Tables.SettingsRow().EffectiveSettings(),
		Catalog:        state.Tables,
		LastID:         &state.Meta.LastIssuedID,
	}
	stores := store.New(ctx, state.Tables)
	jobRules := jobs.New(ctx, state.Tables, state.Meta, stores)
	runRules := runs.New(ctx, state.Tables, stores, jobRules)
	childRules := children.New(ctx, stores, jobRules, runRules)
	scheduleRules := schedules.New(ctx, state.Tables, stores, jobRules, runRules)
	keys := children.NewKeyKeeper(ctx, stores, scheduleRules.Trees)
	agentRules := agents.New(ctx, state.Tables, stores)
	resourceRules := resources.New(ctx, state.Tables, state.Meta, stores, jobRules, runRules, scheduleRules, agentRules)

	stores.Jobs.Gate = scheduleRules.Turns.GateJob
	stores.Jobs.KeepKeys = keys.Decide
	stores.Jobs.Deleted = keys.TrackJob
	stores.Jobs.Observers = []func(old, next *model.Job){
		scheduleRules.Ticks.TrackJob,
		jobRules.Batches.CountJob,
		runRules.Inbox.NotifyStepEnded,
		jobRules.Dedup.TrackJob,
		jobRules.Dependencies.TrackJob,
		childRules.Children.TrackJob,
		keys.TrackJob,
	}
	stores.Runs.Observers = []func(old, next *model.Run){
		scheduleRules.Turns.GateRun,
		runRules.Workflows.CountRun,
		scheduleRules.Ticks.TrackRun,
		runRules.Chains.CountRun,
		stores.History.RecordRun,
		stores.Jobs.Results.RecordRun,
		childRules.Children.TrackRun,
		keys.TrackRun,
	}

	a := &Applier{
		Context:      ctx,
		history:      stores.History,
		Audit:        stores.Audit,
		subjects:     stores.Subjects,
		limits:       jobRules.Limits,
		batches:      jobRules.Batches,
		Dependencies: jobRules.Dependencies,
		children:     childRules.Children,
		keys:         keys,
		Submissions:  jobRules.Submissions,
		schedules:    scheduleRules.Schedules,
		ticks:        scheduleRules.Ticks,
		turns:        scheduleRules.Turns,
		cluster:      resourceRules.Cluster,
		state:        state,
	}

	handlers := slices.Concat(
		stores.Handlers,
		jobRules.Handlers,
		runRules.Handlers,
		attempts.Handlers(ctx, stores, jobRules, runRules),
		childRules.Handlers,
		scheduleRules.Handlers,
		agentRules.Handlers,
		resourceRules.Handlers,
	)
	for _, h := range handlers {
		a.handlers[h.Kind] = h
	}
	a.handlers[command.KindEmitEvent] = entry.WithResult(ctx.EmitCustomEvent)
	return a
}
