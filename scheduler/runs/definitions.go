package runs

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"regexp"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/integrity"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// DefinitionCache parses and caches stored workflow definitions. It is safe for concurrent use.
type DefinitionCache struct {
	// IsDataLost reports whether a read failed because the only copy of a row is damaged, so that a
	// retry cannot help. If it is nil, every failed read is retried. Set it before the first use.
	IsDataLost func(error) bool

	machine      *fsm.Machine
	parseOptions workflow.ParseOptions
	cache        memory.Cache[workflowVersionKey, cachedDefinition]
}

// cachedDefinition is the result of parsing one version of a workflow.
type cachedDefinition struct {
	definition *workflow.Definition
	// source is the text that was parsed. A cache entry is valid only while the stored source
	// equals this field. The workflow's name and version number are not enough. They can refer to
	// different text after a restore, or after the workflow is deleted and recreated.
	source []byte
	// runAs is a copy of model.WorkflowVersion.RunAs.
	runAs string
	// usesRunID is set if the definition may refer to the ID of its run.
	usesRunID bool
	// parseErr is set if the stored source does not parse, for example because it exceeds newer
	// limits. The definition is then nil.
	parseErr error
}

func (d *cachedDefinition) memoryBytes() int {
	const entryBytes = 512
	if d.definition == nil {
		return entryBytes + len(d.source)
	}
	return entryBytes + len(d.source) + d.definition.EstimatedHeapBytes()
}

// runIDReferencePattern matches expressions that may read the run's ID. False positives are
// harmless.
var runIDReferencePattern = regexp.MustCompile(`\brun\b\s*([^.\s\w]|\.\s*id\b)`)

type workflowVersionKey struct {
	workflow model.Key
	version  int
}

// NewDefinitionCache returns a cache that reads workflows from machine. maxBytes limits the
// estimated size of the cached definitions. Zero means 64 MiB.
func NewDefinitionCache(machine *fsm.Machine, options workflow.ParseOptions, maxBytes int) *DefinitionCache {
	return &DefinitionCache{
		machine:      machine,
		parseOptions: options,
		cache:        memory.NewCache[workflowVersionKey, cachedDefinition](cmp.Or(maxBytes, 64<<20)),
	}
}

// Prune releases the cached definitions of deleted workflows.
func (d *DefinitionCache) Prune() {
	d.cache.Prune(func(key workflowVersionKey) bool {
		w := d.machine.Workflow(key.workflow)
		return w == nil || !w.HasVersion(key.version)
	})
}

// Parse parses and validates a definition from source, without storing or caching it.
func (d *DefinitionCache) Parse(ctx context.Context, source []byte) (*workflow.Definition, []api.WorkflowProblem) {
	defer budget.ClientParsing.Acquire()()
	if err := ctx.Err(); err != nil {
		return nil, []api.WorkflowProblem{{Message: err.Error()}}
	}
	return workflow.ParseContext(ctx, source, d.parseOptions)
}

// Get returns the parsed definition of one version of a workflow.
func (d *DefinitionCache) Get(ctx context.Context, name model.Key, version int) (*workflow.Definition, error) {
	entry, err := d.getCacheEntry(ctx, name, version)
	if err != nil {
		return nil, err
	}
	return entry.definition, nil
}

// getCacheEntry is like Get, but returns the cache entry. As long as the caller holds a reference
// to the entry, later lookups reuse it instead of parsing the source again.
func (d *DefinitionCache) getCacheEntry(ctx context.Context, name model.Key, version int) (*cachedDefinition, error) {
	row, err := d.machine.WorkflowVersion(ctx, name, version)
	if err != nil {
		return nil, d.classifyReadError(err)
	}
	if row == nil {
		_, workflowName := name.Split()
		if w := d.machine.Workflow(name); w != nil && w.HasVersion(version) {
			// The workflow lists this version, but the version's row is missing. Versions are never
			// pruned, so this node's database must be damaged. Return a transient error. A
			// permanent error would fail the run on every node, although only this node has a
			// problem.
			missing := job.Errorf(job.Unavailable, integrity.CodeInconsistent,
				"version %d of workflow %q is missing from this node's database", version, workflowName)
			return nil, d.machine.RecordIfDamage(missing.WithHint("run `orrery cluster verify`"))
		}
		return nil, fsm.ErrNoWorkflow(workflowName)
	}

	key := workflowVersionKey{name, version}
	lookup := func() *cachedDefinition {
		if known := d.cache.Get(key); known.matchesSource(row) {
			return known
		}
		return nil
	}
	if known := lookup(); known != nil {
		return known, known.parseErr
	}

	defer budget.StoredParsing.Acquire()()
	if known := lookup(); known != nil { // another goroutine may have parsed this version while this goroutine waited
		return known, known.parseErr
	}

	options := d.parseOptions
	options.AlreadyStored = true
	def, problems := workflow.Parse(row.Source, options)
	if def == nil {
		err = job.Errorf(job.Unavailable, codeDefinitionUnreadable,
			"this node cannot parse version %d of workflow %s: %s", version, row.Name, problems[0].Message)
	}

	entry := &cachedDefinition{
		definition: def,
		source:     row.Source,
		runAs:      row.RunAs,
		usesRunID:  runIDReferencePattern.Match(row.Source),
		parseErr:   err,
	}
	d.cache.Put(key, entry, entry.memoryBytes())
	return entry, err
}

// classifyReadError wraps the error of a read in a [leader.ReadError], unless it is nil or the data is lost.
func (d *DefinitionCache) classifyReadError(err error) error {
	if err == nil {
		return nil
	}
	if d.IsDataLost != nil && d.IsDataLost(err) {
		return err
	}
	return &leader.ReadError{Err: err}
}

// matchesSource reports whether d was parsed from the source in the given row. It returns false if
// d is nil or the row is nil.
func (d *cachedDefinition) matchesSource(row *model.WorkflowVersion) bool {
	if d == nil || row == nil {
		return false
	}
	return d.runAs == row.RunAs && bytes.Equal(d.source, row.Source)
}

// peekCached returns the parsed form of a version if it is in memory, and nil otherwise.
func (d *DefinitionCache) peekCached(name model.Key, version int) *cachedDefinition {
	known := d.cache.GetIfRetained(workflowVersionKey{name, version})
	if known.matchesSource(d.machine.WorkflowVersionInMemory(name, version)) {
		return known
	}
	return nil
}

// ForRun returns the definition that run executes. If run is an iteration of a loop, ForRun returns the
// loop's body. It returns an error if the engine cannot interpret the run's state.
func (d *DefinitionCache) ForRun(ctx context.Context, run *model.Run) (*workflow.Definition, error) {
	if run.TransitionCount > 0 && run.StateVersion != workflow.StateVersion {
		// The fix is part of the message, because the error of a run has no hint.
		return nil, job.Errorf(job.Conflict, codeIncompatibleRun, "run %d cannot be continued, retried or rolled back, because an incompatible version of Orrery started it "+
			"(state version %d instead of %d); undo its completed steps manually if necessary, and start a new run", run.ID, run.StateVersion, workflow.StateVersion)
	}

	key := model.KeyOf(run.Namespace, run.Workflow)
	if w := d.machine.Workflow(key); w != nil && !w.OwnsRun(run) {
		return nil, job.Errorf(job.NotFound, "workflow_not_found", "the run's workflow %q was deleted, and a new workflow was created with the same name", run.Workflow).
			WithHint("start a new run; a run of the deleted workflow cannot be retried")
	}

	def, err := d.Get(ctx, key, run.Version)
	if err != nil || run.LoopStep == "" {
		return def, err
	}
	if body := def.LoopBody(run.LoopStep); body != nil {
		return body, nil
	}
	return nil, job.Errorf(job.NotFound, "no_steps",
		"version %d of workflow %s has no nested steps in step %s", run.Version, run.Workflow, run.LoopStep)
}

// NewRunSpec returns the spec for a new run of a workflow. Version zero means the latest version.
// NewRunSpec validates the input and fills in default values. If the input is invalid, it returns a
// *RunInputError. It rejects an old version unless the latest version has allow_old_versions.
func (d *DefinitionCache) NewRunSpec(ctx context.Context, namespace, name string, version int, input job.JSON) (*model.RunSpec, error) {
	return d.NewRunSpecWithin(ctx, namespace, name, version, input, nil)
}

// NewRunSpecWithin is like NewRunSpec, but charges its work to b, which may be nil. Check b.Err()
// after the call. If the budget was exhausted, the result is meaningless.
func (d *DefinitionCache) NewRunSpecWithin(
	ctx context.Context, namespace, name string, version int, input job.JSON, b *budget.Budget,
) (*model.RunSpec, error) {
	if err := checkNotGenerated(name); err != nil {
		return nil, err
	}
	return d.newRunSpec(ctx, namespace, name, version, input, b)
}

func (d *DefinitionCache) newRunSpec(
	ctx context.Context, namespace, name string, version int, input job.JSON, work *budget.Budget,
) (*model.RunSpec, error) {
	key := model.KeyOf(namespace, name)
	row := d.machine.Workflow(key)
	if row == nil {
		return nil, fsm.ErrNoWorkflow(name)
	}
	if version == 0 {
		version = row.Version
	}
	if !row.HasVersion(version) {
		return nil, fsm.ErrNoWorkflowVersion(row, version)
	}
	if err := d.checkVersionAllowed(ctx, row, version); err != nil {
		return nil, err
	}

	cached, err := d.getCacheEntry(ctx, key, version)
	if err != nil {
		return nil, err
	}
	def := cached.definition
	spec := &model.RunSpec{
		Workflow:  name,
		Version:   version,
		RunAs:     cached.runAs,
		Depth:     1,
		Retention: def.Retention,
		StepCount: def.StepCount(),
	}
	if def.IsRollout() {
		spec.Tags = []string{api.RolloutTag}
	}
	if err := d.setRolloutRetention(ctx, key, spec); err != nil {
		return nil, err
	}

	var fieldErrs []job.FieldError
	spec.Input, fieldErrs = def.ValidateInputWithin(input, work)
	if len(fieldErrs) > 0 {
		return nil, &RunInputError{fieldErrs}
	}

	var failed *job.RunError
	spec.ConcurrencyKey, failed = def.ConcurrencyKey(spec.Input, work)
	if failed != nil {
		return nil, job.Errorf(job.Invalid, "invalid_key", "%s", failed.Message)
	}
	return spec, nil
}

// checkVersionAllowed returns an error if the given version of w may not be started. The
// latest version is always allowed. An older version is allowed only if the latest version sets
// allow_old_versions, because the older version may lack an approval or a check that was added
// since.
func (d *DefinitionCache) checkVersionAllowed(ctx context.Context, w *model.Workflow, version int) error {
	if version == w.Version {
		return nil
	}
	latest, err := d.Get(ctx, w.Key(), w.Version)
	if err != nil || latest.AllowOldVersions {
		return err
	}
	// Put the suggested fix in the message instead of a hint. This error can become the error of a
	// workflow step, which has no hint field.
	return job.Errorf(job.Conflict, "old_version_not_allowed",
		"version %d of workflow %s is not the latest; start version %d instead, or add `allow_old_versions: true` to the latest definition", version, w.Name, w.Version)
}

// RunInputError lists the validation errors in a run's input. Its JSON pointers are relative to the
// input.
type RunInputError struct{ Fields []job.FieldError }

// Error describes the first invalid field.
func (e *RunInputError) Error() string {
	return "the input " + e.Fields[0].Pointer + " " + e.Fields[0].Detail
}

// ExplainRun returns human-readable sentences that explain why a run has not finished.
func (d *DefinitionCache) ExplainRun(ctx context.Context, run *model.Run) ([]api.Reason, error) {
	def, err := d.ForRun(ctx, run)
	if e, ok := errors.AsType[*job.Error](err); ok {
		return []api.Reason{api.Reasonf(api.ReasonUnknown, "%s", e.Message)}, nil
	}
	if err != nil {
		return nil, err
	}

	defer budget.ClientParsing.Acquire()()
	env := d.readOnlyEnv(ctx, run)
	reasons := workflow.Explain(def, run, env)
	if d.machine.Settings().Paused && !run.State.Ended() {
		reasons = slices.Insert(reasons, 0, api.Reasonf(api.ReasonClusterPaused,
			"The cluster is paused after a restore. The run continues, or finishes being cancelled, after %s.", job.ActionResumeCluster.Action().AsCommand()))
	}
	return reasons, env.firstErr
}

// WaitingSteps lists the steps of a run that are waiting for an approval or a signal, including
// steps inside loops. def must be the result of ForRun for r.
func (d *DefinitionCache) WaitingSteps(ctx context.Context, def *workflow.Definition, r *model.Run) ([]api.WaitingStep, error) {
	env := d.readOnlyEnv(ctx, r)
	steps := def.WaitingSteps(r, env)
	return steps, env.firstErr
}

// RolloutTargets lists the targets of a run's step with an "agents" field. See [workflow.Definition.Targets].
func (d *DefinitionCache) RolloutTargets(ctx context.Context, r *model.Run, step string) (*api.RolloutTargets, error) {
	def, err := d.ForRun(ctx, r)
	if err != nil {
		return nil, err
	}
	defer budget.ClientParsing.Acquire()()
	env := d.readOnlyEnv(ctx, r)
	targets, rejection := def.Targets(r, env, step)
	if rejection != nil {
		return nil, rejection
	}
	return targets, env.firstErr
}

// readOnlyEnv returns an Env for inspecting a run on any node.
func (d *DefinitionCache) readOnlyEnv(ctx context.Context, r *model.Run) *runEnv {
	return &runEnv{
		term: &leaderTerm{Service: &Service{Config: Config{Machine: d.machine, Definitions: d}}},
		ctx:  ctx,
		run:  r,
		now:  d.machine.Now(),
	}
}
