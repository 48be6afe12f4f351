package health

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// These constants limit the cost of finding workflow runs that are waiting for approval. Such runs
// are not indexed, so finding them requires a scan of all runs that are in the running state.
const (
	// maxApprovalScanRuns limits how many runs one scan reads, newest first. The limit applies
	// separately to top-level runs and to child runs.
	maxApprovalScanRuns = 2000
	// approvalCacheTTLPerRun determines how long the result of a scan is cached. The cache lifetime
	// is this duration multiplied by the number of workflow runs scanned, so expensive scans are
	// repeated less often. The lifetime is at most 20 seconds.
	approvalCacheTTLPerRun = 10 * time.Millisecond
)

// approvalCache holds the result of the latest scan for each namespace, until the result expires.
// The whole cache is cleared when the node's state is replaced, for example by a restore.
type approvalCache struct {
	scansByNamespace     map[string]approvalScan
	stateLoadCountAtScan uint64 // fsm.Machine.StateLoadCount at the last scan; the cache is stale if it has changed since
}

type approvalScan struct {
	sinceByRun map[runRef]job.Time
	truncated  bool
	err        error
	expiresAt  time.Time
}

// checkApprovals reports each workflow that has at least one run waiting for approval.
func (c *Checker) checkApprovals(ctx context.Context, n *namespace) error {
	scan := c.cachedApprovalScan(ctx, n)
	if scan.truncated {
		n.skip(api.ConditionApprovalsPending)
	}

	byWorkflow := map[string]api.Condition{}
	for run, since := range scan.sinceByRun {
		found := byWorkflow[run.workflow]
		found.Count++
		if found.Count == 1 || run.id < found.Run {
			found.Run = run.id
			found.Since = since
		}
		byWorkflow[run.workflow] = found
	}

	for workflow, found := range byWorkflow {
		found.Kind = api.ConditionApprovalsPending
		found.Severity = api.SeverityInfo
		found.Workflow = workflow
		found.Cause = fmt.Sprintf("Workflow %s has %s waiting for approval.", workflow, textutil.FormatCount(found.Count, "run"))
		if model.IsGeneratedWorkflow(workflow) {
			found.Cause = "Approval is pending for " + textutil.FormatCount(found.Count, "rollout") + "."
		}
		setFix(&found, "Review the run with %s, and then approve or reject it.", n.command(job.ActionShowRun.On(found.Run)))
		n.add(found)
	}
	return scan.err
}

// cachedApprovalScan returns the latest scan of a namespace, and scans again if that one has expired.
func (c *Checker) cachedApprovalScan(ctx context.Context, n *namespace) approvalScan {
	cache, start := &c.approvals, time.Now()
	if loads := c.cfg.Machine.StateLoadCount(); cache.scansByNamespace == nil || loads != cache.stateLoadCountAtScan {
		cache.scansByNamespace = map[string]approvalScan{}
		cache.stateLoadCountAtScan = loads
	}
	maps.DeleteFunc(cache.scansByNamespace, func(_ string, s approvalScan) bool { return !start.Before(s.expiresAt) })
	if scan, ok := cache.scansByNamespace[n.name]; ok {
		return scan
	}

	sinceByRun, read, err := c.scanApprovals(ctx, n.storedName)
	if err != nil {
		read = maxApprovalScanRuns // a failed scan counts as incomplete, and is cached for the longest time
	}
	scan := approvalScan{
		sinceByRun: sinceByRun,
		truncated:  read == maxApprovalScanRuns,
		err:        err,
		expiresAt:  start.Add(time.Duration(read) * approvalCacheTTLPerRun),
	}
	cache.scansByNamespace[n.name] = scan
	return scan
}

type runRef struct {
	workflow string
	id       job.ID
}

// scanApprovals finds the runs that are waiting for approval, and returns the time at which each
// one started to wait. If a loop iteration is waiting, the run that contains the loop is reported
// instead.
//
// The second result is the number of runs scanned, capped at maxApprovalScanRuns.
func (c *Checker) scanApprovals(ctx context.Context, namespace string) (sinceByRun map[runRef]job.Time, read int, err error) {
	sinceByRun = map[runRef]job.Time{}
	// Scan top-level runs and child runs separately. Otherwise a loop with many iterations could
	// use up the scan limit before any top-level run was read.
	for _, children := range []bool{false, true} {
		filter := query.RunFilter{Namespace: namespace, States: []job.RunState{job.RunRunning}, AnyParent: children}
		running, next, err := c.cfg.Machine.Query().Runs(ctx, filter, 0, maxApprovalScanRuns)
		if err != nil {
			return nil, 0, err
		}
		read += len(running)
		if next != 0 {
			read = maxApprovalScanRuns
		}

		for _, run := range running {
			since, isWaiting := awaitsApproval(ctx, c.cfg.Definitions, run)
			if !isWaiting {
				continue
			}

			owner, err := c.loopOwner(ctx, run)
			if job.KindOf(err) == job.NotFound {
				continue
			}
			if err != nil {
				return nil, 0, err
			}
			key := runRef{owner.Workflow, owner.ID}
			sinceByRun[key] = min(since, cmp.Or(sinceByRun[key], since)) // the earliest of its waits
		}
	}
	return sinceByRun, min(read, maxApprovalScanRuns), nil
}

// loopOwner returns the run that contains the loops of which run is an iteration, or run itself if it is none.
func (c *Checker) loopOwner(ctx context.Context, run *model.Run) (_ *model.Run, err error) {
	for err == nil && run.LoopStep != "" {
		run, err = c.cfg.Machine.WorkflowRun(ctx, run.Parent.Run)
	}
	return run, err
}

// awaitsApproval reports whether a step of r is waiting for approval, and when that step started.
func awaitsApproval(ctx context.Context, definitions *runs.DefinitionCache, r *model.Run) (since job.Time, ok bool) {
	for i := range r.Steps {
		step := &r.Steps[i]
		if step.State != job.StepWaiting {
			continue
		}
		// If the workflow definition cannot be loaded, ignore the error and skip the step. Without
		// the definition, nobody could approve the step anyway.
		if definition, err := definitions.ForRun(ctx, r); err == nil && definition.ApprovalSettings(step.ID) != nil {
			return step.StartedAt, true
		}
	}
	return 0, false
}
