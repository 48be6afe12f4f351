package health

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/runs"
)

const (
	// maxScannedJobs limits a scan to the cluster's oldest running jobs. A hung job becomes one of those
	// as the others finish. The jobs of schedules are also checked separately.
	maxScannedJobs = 2000
	// scanLifetimePerJob determines how long the result of a scan is reused.
	scanLifetimePerJob = 10 * time.Millisecond

	// typeHistory is the period that a type's baseline covers.
	typeHistory = 14 * job.Day
	// baselineLifetime is how long the baseline of a type or a step is reused.
	baselineLifetime = 5 * time.Minute
)

// Hang describes a job or run that is taking much longer than usual.
type Hang struct {
	// Job is nil for a run.
	Job *model.Job
	// Step is the step that a run is stuck in.
	Step      string
	StartedAt job.Time
	baseline  baseline
}

// Describe returns a phrase such as "has been running for 40m, but usually takes 2m".
func (h *Hang) Describe(now job.Time) string {
	usual := "under a second"
	if h.baseline.usual >= job.Second {
		usual = h.baseline.usual.Short()
	}
	if h.Job != nil && h.Job.RunStep != nil && isTimedBySchedule(h.Job) {
		usual += " together with the other steps"
	}

	text := fmt.Sprintf("has been running for %s, but usually takes %s", now.Sub(h.StartedAt).Short(), usual)
	if h.Step != "" {
		text += "; it is in step " + h.Step
	}
	return text
}

func (h *Hang) exceeds(now job.Time, slack job.Duration) bool {
	return h.StartedAt != 0 && h.baseline.isExceeded(now.Sub(h.StartedAt), slack)
}

// HangFinder finds hung jobs, and caches what it reads. The zero value is ready for concurrent use with one machine.
type HangFinder struct {
	selectors selector.Cache

	mu              sync.Mutex
	baselines       map[peerGroup]cachedBaseline
	slowByNamespace map[string][]Hang
	scanExpiresAt   time.Time
}

// peerGroup identifies jobs with comparable durations: those of a type or, if it is generic, of a workflow step.
type peerGroup struct{ namespace, jobType, workflow, step string }

func peerGroupOf(j *model.Job) peerGroup {
	s := j.ResultSubject()
	return peerGroup{namespace: j.Namespace, jobType: j.Type, workflow: s.Workflow, step: s.Step}
}

type cachedBaseline struct {
	baseline
	expiresAt time.Time
}

// Job reports whether j is hung.
func (f *HangFinder) Job(ctx context.Context, m *fsm.Machine, j *model.Job) (Hang, bool, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.examine(ctx, m, j, hangSlack)
}

// examine compares j with the earlier jobs of its schedule, or else of its peer group. The caller must hold f.mu.
func (f *HangFinder) examine(
	ctx context.Context, m *fsm.Machine, j *model.Job, slack job.Duration,
) (hang Hang, hung bool, err error) {
	hang = Hang{Job: j, StartedAt: j.StartedAt}
	now := m.Now()
	mayBeHung := j.State == job.Running && j.HeldOutcome == nil && now.Sub(j.StartedAt) > slack
	switch {
	case !mayBeHung: // the baseline stays empty, which saves reading it
	case isTimedBySchedule(j):
		if s, _ := m.Schedule(model.KeyOf(j.Namespace, j.Schedule)); s != nil {
			hang.baseline = scheduleBaseline(s)
		}
	case hasPeers(j):
		hang.baseline, err = f.baselineOf(ctx, m, peerGroupOf(j))
	}
	return hang, hang.exceeds(now, slack), err
}

// hasPeers reports whether there are jobs whose durations are comparable with j's. Jobs of a generic type
// do unrelated work, unless they belong to the same step of a workflow that a user wrote.
func hasPeers(j *model.Job) bool {
	return !job.IsGenericType(j.Type) || (peerGroupOf(j).step != "" && !model.IsGeneratedWorkflow(j.Workflow))
}

// isTimedBySchedule reports whether a schedule's durations include j's run time. They omit child jobs.
func isTimedBySchedule(j *model.Job) bool { return j.Schedule != "" && j.Parent == nil }

// baselineOf caches its results. A scan adds at most maxScannedJobs of them, and only for jobs older than holderSlack.
func (f *HangFinder) baselineOf(ctx context.Context, m *fsm.Machine, group peerGroup) (baseline, error) {
	start := time.Now()
	if cached := f.baselines[group]; start.Before(cached.expiresAt) {
		return cached.baseline, nil
	}

	maps.DeleteFunc(f.baselines, func(_ peerGroup, b cachedBaseline) bool { return !start.Before(b.expiresAt) })
	b, err := readBaseline(ctx, m, group)
	if err != nil {
		return baseline{}, err
	}

	if f.baselines == nil {
		f.baselines = map[peerGroup]cachedBaseline{}
	}
	f.baselines[group] = cachedBaseline{b, start.Add(baselineLifetime)}
	return b, nil
}

func readBaseline(ctx context.Context, m *fsm.Machine, group peerGroup) (baseline, error) {
	if group.step != "" {
		filter := query.RunFilter{
			Namespace: group.namespace,
			Workflow:  group.workflow,
			States:    []job.RunState{job.RunCompleted},
		}
		completed, _, err := m.Query().Runs(ctx, filter, 0, job.MaxRecentDurations)
		return stepBaseline(completed, group.step), err
	}

	now := m.Now()
	history, err := m.Query().History(ctx, &query.HistoryQuery{
		Namespace: group.namespace,
		Types:     []string{group.jobType},
		TimeRange: query.TimeRange{Since: now.Add(-typeHistory), Until: now},
		Step:      6 * job.Hour,
		Now:       now,
	})
	if err != nil {
		return baseline{}, err
	}
	return typeBaseline(&history.Series[0].Total), nil
}

// slowJobs returns a namespace's jobs that exceed their baseline by holderSlack, oldest first.
func (f *HangFinder) slowJobs(ctx context.Context, m *fsm.Machine, namespace string) ([]Hang, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Now().Before(f.scanExpiresAt) {
		return f.slowByNamespace[namespace], nil
	}

	slow := map[string][]Hang{}
	lifetime := scanLifetimePerJob
	err := m.Query().EachOldestRunningJob(ctx, maxScannedJobs, func(j *model.Job) error {
		lifetime += scanLifetimePerJob
		hang, isSlow, err := f.examine(ctx, m, j, holderSlack)
		if isSlow {
			slow[j.Namespace] = append(slow[j.Namespace], hang)
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	f.slowByNamespace = slow
	f.scanExpiresAt = time.Now().Add(lifetime)
	return slow[namespace], nil
}

// FindHungRun reports whether a schedule started run, and run is hung. One step must have lasted longer than a
// whole run usually does, so that an earlier pause or approval does not count.
func FindHungRun(ctx context.Context, m *fsm.Machine, definitions *runs.DefinitionCache, run *model.Run) (Hang, bool) {
	schedule, _ := m.Schedule(model.KeyOf(run.Namespace, run.Schedule))
	if schedule == nil || run.Parent != nil || schedule.Workflow != run.Workflow || run.State.Ended() {
		return Hang{}, false
	}

	hang := Hang{StartedAt: max(run.StartedAt, run.RetriedAt), baseline: scheduleBaseline(schedule)}
	now := m.Now()
	if !hang.exceeds(now, hangSlack) {
		return Hang{}, false
	}

	for i := range run.Steps {
		step := &run.Steps[i]
		openEnded := step.State == job.StepRunning || step.State == job.StepWaiting && step.Until == 0
		if openEnded && now.Sub(step.StartedAt) > hang.baseline.usual+hangSlack {
			hang.Step = step.ID
			return hang, !awaitsPerson(ctx, m, definitions, run) && len(ReleasableJobsOfRun(ctx, m, run)) == 0
		}
	}
	return Hang{}, false
}

// awaitsPerson reports whether r or one of its child runs is paused or needs an approval.
func awaitsPerson(ctx context.Context, m *fsm.Machine, definitions *runs.DefinitionCache, r *model.Run) bool {
	tree, _, _ := openWorkOfRun(ctx, m, r) // a child that cannot be read excuses nothing
	for _, run := range tree {
		if _, ok := awaitsApproval(ctx, definitions, run); ok || run.State == job.RunPaused {
			return true
		}
	}
	return false
}

// ReleasableJobsOfRun returns a sample of r's jobs that only wait for a hold or a lease to end.
// It omits jobs that cannot be read.
func ReleasableJobsOfRun(ctx context.Context, m *fsm.Machine, r *model.Run) (jobs []*model.Job) {
	_, ids, _ := openWorkOfRun(ctx, m, r)
	for _, id := range ids {
		if j, err := m.Job(ctx, id); err == nil && (j.HeldOutcome != nil || m.AwaitsLease(j)) {
			jobs = append(jobs, j)
		}
	}
	return jobs
}

// maxRunSample limits the steps that openWorkOfRun follows.
const maxRunSample = 20

// openWorkOfRun returns root and a sample of its unfinished child runs, and a sample of their jobs. It follows
// only a loop's first unfinished item, because the others may be waiting for that one's slot.
func openWorkOfRun(ctx context.Context, m *fsm.Machine, root *model.Run) (tree []*model.Run, jobs []job.ID, err error) {
	tree = []*model.Run{root}
	for next := 0; next < len(tree); next++ {
		run := tree[next]
		for i := range run.Steps {
			step := &run.Steps[i]
			if step.State != job.StepRunning || len(tree)+len(jobs) >= maxRunSample {
				continue
			}
			jobID, childID, err := workOfStep(ctx, m, run.ID, step)
			switch {
			case err != nil:
				return tree, jobs, err
			case jobID != 0:
				jobs = append(jobs, jobID)
			case childID != 0:
				child, err := m.WorkflowRun(ctx, childID)
				if err != nil {
					return tree, jobs, err
				}
				tree = append(tree, child)
			}
		}
	}
	return tree, jobs, nil
}

func workOfStep(ctx context.Context, m *fsm.Machine, run job.ID, step *model.RunStep) (jobID, childID job.ID, err error) {
	if step.Loop == nil {
		return step.Job, step.Run, nil
	}
	items, _, err := m.Query().RunItems(ctx, run, step.ID, []job.RunStepState{job.StepRunning}, 0, 1)
	if len(items) == 0 {
		return 0, 0, err
	}
	return items[0].Job, items[0].Child, err
}
