package backupfile

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

var sqlUnfinishedJobs = []string{
	record.WithJobPayloads(`SELECT doc FROM jobs INDEXED BY jobs_ready WHERE state = 2`),
	record.WithJobPayloads(`SELECT doc FROM jobs INDEXED BY jobs_open WHERE state <> 2 AND state <> 5 AND state < 5`),
}

// DispatchHold returns how long a cluster that continues from an outdated database must wait before it
// starts jobs. The lost log entries may have dispatched any unfinished job, or any job that a schedule or
// a run will create again. The result is the longest lease that such an attempt could have, or the longest
// timeout if its work runs remotely, where the end of a lease does not stop it.
func DispatchHold(ctx context.Context, q database.Queryer) (job.Duration, error) {
	hold := job.MaxAutomaticLease
	remoteTypes := map[string]map[string]bool{} // by namespace and pattern
	agentsErr := database.EachNamedDoc(ctx, q, "agents", func(_ model.Key, a *model.Agent) error {
		for _, c := range a.Capabilities {
			if c.RemoteTimeoutMillis > 0 {
				if remoteTypes[a.Namespace] == nil {
					remoteTypes[a.Namespace] = map[string]bool{}
				}
				remoteTypes[a.Namespace][c.Type] = true
				hold = max(hold, min(job.Duration(c.RemoteTimeoutMillis), job.MaxDuration))
			}
		}
		return nil
	})
	cover := func(namespace, jobType string, lease, timeout job.Duration) {
		hold = max(hold, lease)
		if job.LookupType(remoteTypes[namespace], jobType) {
			hold = max(hold, timeout)
		}
	}
	for _, query := range sqlUnfinishedJobs {
		err := database.ForEachRow(ctx, q, query, func(r database.RowScanner) error {
			// A damaged job cannot start, and must not prevent the recovery of the others.
			if j, err := database.DecodeRow[model.Job](r); err == nil {
				cover(j.Namespace, j.Type, j.Lease, j.Timeout)
			}
			return nil
		})
		if err != nil {
			return 0, err
		}
	}
	typesErr := database.EachNamedDoc(ctx, q, "types", func(_ model.Key, t *model.Type) error {
		if t.Defaults != nil {
			cover(t.Namespace, t.Name, t.Defaults.Lease, t.Defaults.Timeout)
		}
		return nil
	})
	schedulesErr := database.EachNamedDoc(ctx, q, "schedules", func(_ model.Key, s *model.Schedule) error {
		cover(s.Namespace, s.Template.Type, s.Template.Lease, s.Template.Timeout)
		return nil
	})
	return hold, errors.Join(agentsErr, typesErr, schedulesErr)
}
