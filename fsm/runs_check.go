package fsm

import (
	"context"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/job"
)

// readWorkflows reads the workflows of a backup, with all their definitions.
func (c *crossCheck) readWorkflows(ctx context.Context, s *contents) error {
	if s.version < schemaRuns {
		return nil
	}
	c.workflows = make(map[job.Key]*job.Workflow)
	versions := make(map[job.Key]int)
	err := named(ctx, s, "SELECT name, doc FROM workflow_versions", func(key job.Key, v *job.WorkflowVersion) error {
		if v.Key() != key || job.CheckName(v.Name) != "" || v.Version < 1 || len(v.Source) > job.MaxDefinition || !areTimes(v.CreatedAt) {
			return fmt.Errorf("the definition %.40q is none that can be", key)
		}
		versions[job.KeyOf(v.Namespace, v.Name)]++
		return nil
	})
	if err != nil {
		return err
	}
	return named(ctx, s, "SELECT name, doc FROM workflows", func(key job.Key, w *job.Workflow) error {
		if w.Key() != key || job.CheckName(w.Name) != "" || w.Rev > c.index || !areTimes(w.CreatedAt, w.UpdatedAt) {
			return fmt.Errorf("the workflow %.40q is none that can be", key)
		}
		if versions[key] != w.Version {
			return fmt.Errorf("of the %d definitions of workflow %.40q there are %d", w.Version, key, versions[key])
		}
		own := *w
		c.workflows[key] = &own
		return nil
	})
}

// readRuns reads the runs of a backup. Their workflows count them.
func (c *crossCheck) readRuns(ctx context.Context, s *contents) error {
	if s.version < schemaRuns {
		return nil
	}
	err := s.each(ctx, "SELECT id, namespace, workflow, state, coalesce(parent, 0), coalesce(wake, 0), doc FROM runs ORDER BY id", func(r row) error {
		var id, parent job.ID
		var wake job.Time
		var namespace, workflow string
		var state job.RunState
		doc, err := r.scanDoc(&id, &namespace, &workflow, &state, &parent, &wake)
		if err != nil {
			return err
		}
		run, err := decodeDoc[job.Run](doc)
		if err != nil {
			return err
		}
		if run.ID != id || run.Namespace != namespace || run.Workflow != workflow || run.State != state || parentOf(run) != parent || wakeOf(run) != wake {
			return fmt.Errorf("run %d is another one in its columns", id)
		}
		if fault := c.runFault(run); fault != "" {
			return fmt.Errorf("run %d %s", id, fault)
		}
		if run.IdempotencyKey != "" {
			add(&c.keys, keyOfJob{runKey(run.Namespace, run.IdempotencyKey), run.ID})
		}
		if s := c.schedules[job.KeyOf(namespace, run.Cause.Name)]; s != nil && run.Cause.Kind == causeSchedule && run.ID > s.id && !run.State.Ended() {
			s.open--
			if slices.Contains(s.listed, run.ID) {
				s.found++
			}
		}
		if w := c.workflows[job.KeyOf(namespace, workflow)]; w != nil && run.Parent == nil && w.Has(run) {
			w.Runs[run.State]--
		}
		return nil
	})
	if err != nil {
		return err
	}
	return s.each(ctx, "SELECT run, step, item, state, doc FROM run_items", func(r row) error {
		var ref job.StepRef
		var state job.RunStepState
		doc, err := r.scanDoc(&ref.Run, &ref.Step, &ref.Item, &state)
		if err != nil {
			return err
		}
		x, err := decodeDoc[job.RunItem](doc)
		if err == nil && (x.StepRef != ref || x.State != state || ref.Item < job.ListItem || x.Job > c.lastID || x.Child > c.lastID || !areTimes(x.EndedAt)) {
			err = fmt.Errorf("item %d of a step of run %d is none that can be", ref.Item, ref.Run)
		}
		return err
	})
}

// runFault says in a clause what apply could not have stored of a run.
func (c *crossCheck) runFault(r *job.Run) string {
	switch {
	case r.ID < 1 || r.ID > c.lastID || parentOf(r) < 0 || parentOf(r) >= r.ID:
		return "has an id that was never given"
	case r.State < job.RunPending || r.State > job.RunTimedOut:
		return "is in no state that there is"
	case r.Depth < 0 || r.Depth > job.MaxRunDepth:
		return "is nested deeper than a run can be"
	case !areTimes(r.CreatedAt, r.StartedAt, r.EndedAt, r.Deadline, r.PausedAt):
		return "has a time that is in no year"
	}
	for i := range r.Steps {
		if s := &r.Steps[i]; s.State < job.StepRunning || s.State > job.StepTimedOut || s.Job > c.lastID || s.Run > c.lastID || !areTimes(s.StartedAt, s.EndedAt, s.Until) {
			return "has a step that can't be"
		}
	}
	return ""
}

// balanceRuns says which workflow counts other runs than there are.
func (c *crossCheck) balanceRuns() error {
	for key, w := range c.workflows { //nolint:maprange // any of them is reason enough
		if w.Runs != (job.RunCounts{}) {
			return fmt.Errorf("workflow %.40q counts other runs than it has", key)
		}
	}
	return nil
}
