package health

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// SlotHolders returns the hung jobs on the agents that could run j, oldest first, if they hold more than
// half of those agents' slots. The agents are those of j's namespace. The result only improves advice, so
// it is empty after an error.
func (f *HangFinder) SlotHolders(ctx context.Context, m *fsm.Machine, agents []*model.Agent, j *model.Job) (holders []*model.Job) {
	slow, _ := f.slowJobs(ctx, m, j.Namespace)
	if len(slow) == 0 {
		return nil
	}

	work := budget.New(ctx, selectorBudget)
	requires, err := f.selectors.ParseWithin(j.Requires, work)
	if err != nil {
		return nil
	}

	suitable, slots := map[string]bool{}, 0
	for _, a := range agents {
		if !a.CanContinue(j) || a.CordonBlocks(j.PinnedVersion != "") {
			continue
		}
		if j.Requires == "" || requires.MatchesWithin(selector.AgentAttributes{Agent: a}, work) {
			suitable[a.ID] = true
			slots += a.Slots
		}
	}

	for _, hang := range slow {
		if suitable[hang.Job.Agent] {
			holders = append(holders, hang.Job)
		}
	}
	if 2*len(holders) <= slots || work.Err() != nil {
		return nil
	}
	return holders
}

// NameJobs lists jobs by ID. It adds the schedule or the type of those that the reader may view.
func NameJobs(jobs []*model.Job, mayView func(*model.Job) bool) string {
	names := make([]string, len(jobs))
	for i, j := range jobs {
		names[i] = "job " + j.ID.String()
		if !mayView(j) {
			continue
		}
		if j.Schedule != "" {
			names[i] += " of schedule " + j.Schedule
		} else {
			names[i] += " of type " + j.Type
		}
	}
	return textutil.ListNames(names)
}

// blameHungJobs sets a condition's reason and fix if hung jobs keep j from starting, and reports whether they do.
func (c *Checker) blameHungJobs(ctx context.Context, n *namespace, found *api.Condition, j *model.Job) bool {
	holders := c.hangs.SlotHolders(ctx, c.cfg.Machine, n.agents, j)
	if len(holders) == 0 {
		return false
	}

	found.Reason = api.HealthReasonSlotsHung
	// A reader's role may cover only the condition's own queue and type.
	names := NameJobs(holders, func(h *model.Job) bool { return h.Queue == found.Queue && h.Type == found.Type })
	setFix(found, "Check the hung jobs: %s. Free their slots, starting with %s.",
		names, n.command(job.ActionCancelJob.On(holders[0].ID)))
	return true
}

// checkHungJobs reports the hung jobs that belong to no schedule, by queue and peer group. It also corrects
// the advice of earlier checks, because more agents do not help against hung jobs.
func (c *Checker) checkHungJobs(ctx context.Context, n *namespace) error {
	if n.jobCounts[job.Running] == 0 {
		return nil
	}
	slow, err := c.hangs.slowJobs(ctx, c.cfg.Machine, n.storedName)
	if len(slow) == 0 {
		return err
	}

	for i := range n.conditions {
		found := &n.conditions[i]
		isAboutWaiting := found.Kind == api.ConditionBacklogOld || found.Kind == api.ConditionJobsExpired
		if !isAboutWaiting || found.Reason != "" || ctx.Err() != nil {
			continue
		}
		example, err := c.cfg.Machine.Job(ctx, found.Job)
		if err != nil { // without an example, assume a job that has no selector or pinned version
			example = &model.Job{Namespace: n.storedName, Spec: &model.Spec{Queue: found.Queue, Type: found.Type}}
		}
		if c.blameHungJobs(ctx, n, found, example) {
			found.Cause += " Hung jobs hold the slots."
		}
	}

	hung := sliceutil.Filter(slow, func(h Hang) bool {
		return !isTimedBySchedule(h.Job) && h.exceeds(n.now, hangSlack)
	})
	for _, peers := range groupBy(hung, func(h Hang) string { return fmt.Sprintln(h.Job.Queue, peerGroupOf(h.Job)) }) {
		n.addHungJobs(peers)
	}
	return nil
}

// addHungJobs reports the hung jobs of one queue and peer group. The first is the example.
func (n *namespace) addHungJobs(hangs []Hang) {
	j := hangs[0].Job
	found := api.Condition{
		Kind:     api.ConditionJobsHung,
		Severity: api.SeverityWarning,
		Queue:    j.Queue,
		Type:     j.Type,
		Job:      j.ID,
		Count:    int64(len(hangs)),
		Since:    j.StartedAt,
	}

	subject := "type " + j.Type + " in queue " + j.Queue
	if group := peerGroupOf(j); group.step != "" {
		found.Workflow = group.workflow
		found.Step = group.step
		subject = "step " + group.workflow + "/" + group.step
	}
	found.Cause = fmt.Sprintf("%s of %s may be hung. Job %d %s.",
		textutil.FormatCount(len(hangs), "job"), subject, j.ID, hangs[0].Describe(n.now))
	n.adviseOnHungJob(&found)
	n.add(found)
}

func (n *namespace) adviseOnHungJob(c *api.Condition) {
	setFix(c, "Check its progress with %s. If it is stuck, run %s. To stop such jobs automatically, set a timeout.",
		n.command(job.ActionShowJob.On(c.Job)), n.command(job.ActionCancelJob.On(c.Job)))
}
