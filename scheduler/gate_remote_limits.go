package scheduler

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/workflow"
)

// Remote work from before a restore may still use a concurrency limit. Its keys are unknown, because they can
// depend on a lost payload. Every job under a concurrency limit therefore waits for the longest remote
// timeout in its namespace.

// blockLimitsAfterRestore blocks those jobs for the rest of that time.
func (t *leaderTerm) blockLimitsAfterRestore(ctx context.Context) error {
	machine := t.scheduler.machine
	settings := machine.Settings()
	if settings.RestoreDelayDuration == 0 {
		return nil
	}

	work := newRemoteWork(machine.Agents())
	if len(work.longest) == 0 {
		return nil
	}

	work.limits = indexLimits(machine.Limits())
	work.addDefinitions(machine, settings.RestoredAt)
	if err := work.addWorkflows(ctx, machine, settings); err != nil {
		return err
	}
	if err := machine.EachRestoredJob(ctx, settings, work.addJob); err != nil {
		return err
	}

	now := machine.Now()
	for namespace, timeout := range work.longest {
		left := min(settings.RestoredAt.Add(timeout).Sub(now), timeout) // the clock may have been set back
		if left <= 0 {
			continue
		}

		t.log.InfoContext(ctx, "concurrency limits are on hold, because an endpoint may still be running attempts from before the restore or recovery",
			obs.Elapsed(left.Duration()))
		t.gates.limitBlockEnds[namespace] = now.Add(left)
		t.after(left.Duration(), func() {
			delete(t.gates.limitBlockEnds, namespace)
			t.gates.recheck()
		})
	}
	return nil
}

// limitBlockEnd returns the time until which g must wait because it has a concurrency limit, or zero.
func (dg *dispatchGates) limitBlockEnd(g *readyGroup) job.Time {
	if len(dg.limitBlockEnds) == 0 || !g.constraints.isConcurrencyLimited() {
		return 0
	}
	namespace, _ := g.key.queue.Split()
	return dg.limitBlockEnds[namespace]
}

// remoteWork finds the longest timeout of remote work. Its maps are keyed by namespace.
type remoteWork struct {
	typePatterns map[string]map[string]bool
	longest      map[string]job.Duration
	limits       declaredLimits
}

// newRemoteWork starts with the default timeouts of the agents' remote handlers.
func newRemoteWork(agents []*model.Agent) *remoteWork {
	w := &remoteWork{typePatterns: map[string]map[string]bool{}, longest: map[string]job.Duration{}}
	for _, a := range agents {
		for pattern, timeout := range remoteTimeoutsOf(a.Capabilities) {
			if timeout == 0 {
				continue
			}
			if w.typePatterns[a.Namespace] == nil {
				w.typePatterns[a.Namespace] = map[string]bool{}
			}
			w.typePatterns[a.Namespace][pattern] = true
			w.longest[a.Namespace] = max(w.longest[a.Namespace], timeout)
		}
	}
	return w
}

// add raises the namespace's longest timeout, if a remote handler serves the job type.
func (w *remoteWork) add(namespace, jobType string, timeout job.Duration) {
	if job.LookupType(w.typePatterns[namespace], jobType) {
		w.longest[namespace] = max(w.longest[namespace], timeout)
	}
}

// addJob adds a stored job, if a concurrency limit may apply to it.
func (w *remoteWork) addJob(j *model.Job) {
	if len(j.Concurrency) > 0 || j.FairnessKey != "" || w.limits.restrictsQueue(j.QueueKey()) {
		w.add(j.Namespace, j.Type, j.Timeout)
	}
}

// addDefinitions adds the jobs that the lost log entries may have created from types and
// schedules. It ignores their limits, because a job can get its timeout and its limit from different sources.
func (w *remoteWork) addDefinitions(machine stateMachine, restoredAt job.Time) {
	for _, t := range machine.Types() {
		if t.CreatedAt <= restoredAt && t.Defaults != nil {
			w.add(t.Namespace, t.Name, t.Defaults.Timeout)
		}
	}

	for _, s := range machine.Schedules() {
		if s.CreatedAt <= restoredAt {
			w.add(s.Namespace, s.Template.Type, s.Template.Effective(nil).Timeout)
		}
	}
}

// addWorkflows adds the steps of each workflow's latest version, and of the versions that were still in use.
func (w *remoteWork) addWorkflows(ctx context.Context, machine stateMachine, settings *model.SettingsRow) error {
	latest := map[model.Key]int{}
	roots := map[workflow.Ref]bool{}
	for _, row := range machine.Workflows() {
		if row.CreatedAt <= settings.RestoredAt {
			latest[row.Key()] = row.Version
			roots[workflow.Ref{Workflow: row.Key()}] = true
		}
	}
	if err := machine.EachRestoredRun(ctx, settings, func(r *model.Run) { roots[workflow.RefOf(r)] = true }); err != nil {
		return err
	}

	load := workflow.OutlineLoader(func(ref workflow.Ref) (outline workflow.Outline, _ error) {
		// An unreadable workflow must not stop the scheduler.
		version, _ := machine.WorkflowVersion(ctx, ref.Workflow, cmp.Or(ref.Version, latest[ref.Workflow]))
		if version != nil && w.typePatterns[version.Namespace] != nil {
			outline = workflow.ParseOutline(version)
		}
		return outline, ctx.Err()
	})
	return load.Walk(slices.Collect(maps.Keys(roots)), w.addSteps)
}

func (w *remoteWork) addSteps(ref workflow.Ref, outline workflow.Outline) {
	namespace, _ := ref.Workflow.Split()
	for _, j := range outline.Jobs {
		if j.Type == "" { // a computed type may be remote
			w.longest[namespace] = max(w.longest[namespace], j.Timeout)
		} else {
			w.add(namespace, j.Type, j.Timeout)
		}
	}
}
