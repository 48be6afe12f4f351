package overviewapi

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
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
// The whole cache is cleared when the node's state is replaced, for example by a restore. The cache
// is safe for concurrent use.
type approvalCache struct {
	mu                   sync.Mutex
	scansByNamespace     map[string]approvalScan
	stateLoadCountAtScan uint64 // fsm.Machine.StateLoadCount at the last scan; the cache is stale if it has changed since
}

type approvalScan struct {
	attentionItems []api.AttentionItem
	expiresAt      time.Time
}

// pendingApprovalItems returns one attention item for each workflow that has at least one run
// waiting for approval. The result is cached, so callers must not modify it.
func (h *Handler) pendingApprovalItems(ctx context.Context, namespace string) ([]api.AttentionItem, error) {
	c := &h.approvalCache
	c.mu.Lock()
	defer c.mu.Unlock()
	if loads := h.Machine.StateLoadCount(); loads != c.stateLoadCountAtScan {
		c.scansByNamespace, c.stateLoadCountAtScan = nil, loads
	}
	now := time.Now()
	maps.DeleteFunc(c.scansByNamespace, func(_ string, s approvalScan) bool { return !now.Before(s.expiresAt) })
	if s, ok := c.scansByNamespace[namespace]; ok {
		return s.attentionItems, nil
	}
	sinceByRun, read, err := h.scanApprovals(ctx, namespace)
	if err != nil {
		return nil, err
	}
	byWorkflow := map[string]api.AttentionItem{}
	for run, since := range sinceByRun {
		item := byWorkflow[run.workflow]
		if item.Count == 0 || run.id < item.Run {
			item = api.AttentionItem{Kind: "approvals", Workflow: run.workflow, Run: run.id, Since: since, Count: item.Count}
		}
		item.Count++
		byWorkflow[run.workflow] = item
	}
	if c.scansByNamespace == nil {
		c.scansByNamespace = map[string]approvalScan{}
	}
	found := slices.Collect(maps.Values(byWorkflow))
	c.scansByNamespace[namespace] = approvalScan{attentionItems: found, expiresAt: now.Add(time.Duration(read) * approvalCacheTTLPerRun)}
	return found, nil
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
func (h *Handler) scanApprovals(ctx context.Context, namespace string) (sinceByRun map[runRef]job.Time, read int, err error) {
	sinceByRun = map[runRef]job.Time{}
	// Scan top-level runs and child runs separately. Otherwise a loop with many iterations could
	// use up the scan limit before any top-level run was read.
	for _, children := range []bool{false, true} {
		filter := query.RunFilter{Namespace: namespace, States: []job.RunState{job.RunRunning}, AnyParent: children}
		running, next, err := h.Machine.Query().Runs(ctx, filter, 0, maxApprovalScanRuns)
		if err != nil {
			return nil, 0, err
		}
		if read += len(running); next != 0 {
			read = maxApprovalScanRuns
		}
		for _, r := range running {
			since, ok := h.awaitsApproval(ctx, r)
			for ok && r.LoopStep != "" {
				if r, err = h.Machine.WorkflowRun(ctx, r.Parent.Run); err != nil && job.KindOf(err) != job.NotFound {
					return nil, 0, err
				}
				ok = err == nil
			}
			if ok {
				key := runRef{r.Workflow, r.ID}
				sinceByRun[key] = min(since, cmp.Or(sinceByRun[key], since))
			}
		}
	}
	return sinceByRun, min(read, maxApprovalScanRuns), nil
}

// awaitsApproval reports whether a step of r is waiting for approval, and when that step started.
func (h *Handler) awaitsApproval(ctx context.Context, r *model.Run) (since job.Time, ok bool) {
	for i := range r.Steps {
		s := &r.Steps[i]
		if s.State != job.StepWaiting {
			continue
		}
		// If the workflow definition cannot be loaded, ignore the error and skip the step. Without
		// the definition, nobody could approve the step anyway.
		if d, err := h.Definitions.ForRun(ctx, r); err == nil && d.ApprovalSettings(s.ID) != nil {
			return s.StartedAt, true
		}
	}
	return 0, false
}
