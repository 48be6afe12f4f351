package backupfile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// sqlUnfinishedJobs has one query for each of the two partial indexes that cover unfinished jobs.
var sqlUnfinishedJobs = []string{
	record.WithJobPayloads(`SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2`),
	record.WithJobPayloads(`SELECT doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state < 5`),
}

// DispatchDelay returns how long a cluster that continues from an outdated database must wait before it
// starts jobs. The lost log entries may have dispatched any unfinished job, or any job that a schedule or
// a run will create again. The result is the longest lease that such an attempt could have.
func DispatchDelay(ctx context.Context, q database.Queryer) (job.Duration, error) {
	delay := job.MaxAutomaticLease
	for _, query := range sqlUnfinishedJobs {
		err := database.ForEachRow(ctx, q, query, func(r database.RowScanner) error {
			// A damaged job cannot start, and must not prevent the recovery of the others.
			if j, err := database.DecodeRow[model.Job](r); err == nil {
				delay = max(delay, j.Lease)
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}

	typesErr := database.EachNamedDoc(ctx, q, "types", func(_ model.Key, t *model.Type) error {
		if t.Defaults != nil {
			delay = max(delay, t.Defaults.Lease)
		}
		return nil
	})
	taskLeases, tasksErr := declaredLeases(ctx, q)
	schedulesErr := database.EachNamedDoc(ctx, q, "schedules", func(_ model.Key, s *model.Schedule) error {
		// The task may have changed since the schedule's latest tick.
		delay = max(delay, s.Template.Effective(nil).Lease, taskLeases[model.KeyOf(s.Namespace, s.Template.Type)])
		return nil
	})

	stepLease, stepsErr := longestStepLease(ctx, q, taskLeases)
	return max(delay, stepLease), errors.Join(typesErr, tasksErr, schedulesErr, stepsErr)
}

// declaredLeases returns the longest lease that each job type's task declares in any queue.
func declaredLeases(ctx context.Context, q database.Queryer) (map[model.Key]job.Duration, error) {
	leases := map[model.Key]job.Duration{}
	versions, err := database.Collect(ctx, q, database.Column[int], "SELECT * FROM pragma_user_version")
	if err != nil || versions[0] < gate.Declarations {
		return leases, err
	}

	return leases, database.EachNamedDoc(ctx, q, "declarations", func(_ model.Key, d *model.Declaration) error {
		if key := model.KeyOf(d.Namespace, d.Type); d.Options != nil {
			leases[key] = max(leases[key], d.Options.Values.Lease)
		}
		return nil
	})
}

// longestStepLease searches the latest version of each workflow, and the versions that are still in use.
func longestStepLease(ctx context.Context, q database.Queryer, taskLeases map[model.Key]job.Duration) (lease job.Duration, _ error) {
	runs, runsErr := unfinishedRuns(ctx, q)
	refs := slices.Collect(maps.Keys(runs))
	workflowsErr := database.EachNamedDoc(ctx, q, "workflows", func(key model.Key, _ *model.Workflow) error {
		refs = append(refs, workflow.Ref{Workflow: key})
		return nil
	})

	walkErr := outlineLoader(ctx, q).Walk(refs, func(ref workflow.Ref, outline workflow.Outline) {
		namespace, _ := ref.Workflow.Split()
		for _, j := range outline.Jobs {
			lease = max(lease, cmp.Or(j.Lease, taskLeases[model.KeyOf(namespace, j.Type)]))
		}
	})
	return lease, errors.Join(runsErr, workflowsErr, walkErr)
}
