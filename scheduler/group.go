package scheduler

import (
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// groupKey identifies a group of jobs that have the same eligible agents and the same limits. A
// blocked group never delays another group.
type groupKey struct {
	queue         model.Key
	jobType       string
	constraintKey model.ConstraintKey
}

func groupKeyOf(j *model.Job) groupKey {
	return groupKey{j.QueueKey(), j.Type, model.ConstraintKeyOf(j.Spec)}
}

// readyGroup is the set of pending jobs with the same groupKey.
type readyGroup struct {
	key       groupKey
	jobWindow window.Window
	// The constraints field is nil if the group's jobs have no limits, tenant or placement state.
	constraints *dispatchConstraints
	// blockedBy is the condition that blocks the group, or nil if the group is not blocked. While
	// the group is blocked, blockerWaitLink is its entry in blockedBy.blockedGroups.
	blockedBy       *dispatchBlocker
	blockerWaitLink groupClassLink
	// classLinks has one entry for each class that serves the group.
	classLinks []*groupClassLink
	// indexInRequirementList is the group's index in readyGroups.byRequirement[requirement].
	indexInRequirementList int
	agentRequirement       agentRequirement

	// refilling is set while a database read to refill the window is queued or running.
	//
	// arrivedDuringRefill saves the jobs that become ready during that time and sort after the end
	// of the window. The read may miss these jobs.
	refilling           bool
	arrivedDuringRefill []window.Job

	// These fields keep a new job from overtaking jobs whose submission is still being committed.
	// Such jobs are not in the window yet, so Scheduler.Prepare could mistake the group for empty
	// and dispatch the new job immediately.
	//
	// unassignedProposals counts the uncommitted log entries that add a job to this group without
	// dispatching it. lastSkippedByPrepare is the latest such entry. Prepare assigns no agents to
	// the group's jobs until the count is zero and the event feed has reached awaitedFeedIndex.
	unassignedProposals  int
	awaitedFeedIndex     uint64
	lastSkippedByPrepare *preparedDispatches

	// chargedBytes is the memory charged to the groupMemoryBudget for this group. evictionsSurvived
	// counts the eviction rounds that examined the group and kept it. arrivalCount is the number of
	// jobs that were offered to the group's window.
	chargedBytes, evictionsSurvived int
	arrivalCount                    uint64
}

// tenant returns the group's tenant in the fair queue, or nil if it has none.
func (g *readyGroup) tenant() *tenant {
	if g.constraints == nil {
		return nil
	}
	return g.constraints.tenant
}

// firstJob returns the job that determines the group's sort position. If the window is empty, it
// returns a placeholder. The placeholder sorts first if the group may have jobs on disk, and last
// otherwise.
func (g *readyGroup) firstJob() window.Job {
	if first, ok := g.jobWindow.Head(); ok {
		return first
	}
	if !g.jobWindow.HoldsAllJobs {
		return window.BeforeFirst
	}
	return window.Job{Priority: -1}
}

// agentRequirement specifies the agents that may run a group's jobs. It has a queue and a type, and
// optionally a selector and a placement strategy.
type agentRequirement struct {
	queue                   model.Key
	jobType                 string
	selectorText, placement string
	// onlyAgentID, if set, is the ID of the only eligible agent.
	onlyAgentID string
}

// needsPool reports whether the requirement needs its own pool of agents. A pool is needed if the
// requirement has a selector, a placement strategy or a specific agent.
func (r *agentRequirement) needsPool() bool {
	return r.selectorText != "" || r.placement != "" || r.onlyAgentID != ""
}

// groupClassLink connects a group to an agent class. While the group has pending jobs and is not
// blocked, the link is in the class's heap or fair queue.
type groupClassLink struct {
	minheap.Position

	class *agentClass
	group *readyGroup
	// lane is set while the link is in a fair queue. If the link represents a whole fair queue
	// rather than one group, the fairQueue field is set and the group field is nil.
	lane      *tenantLane
	fairQueue *fairQueue
	// sortKeyJob is a cached copy of the group's first job, and determines the link's position in
	// the heap. If the copy is out of date, the link may be placed too early, but never too late.
	sortKeyJob window.Job
}

// hasAgents reports whether a connected agent serves the group.
func (g *readyGroup) hasAgents() bool { return len(g.classLinks) > 0 }

// clearLargeWindowIfUnserved frees memory by clearing the group's window, but only if no agent
// serves the group. The window is cleared if it holds more than maxUnservedWindowJobs jobs, or if
// the windows of all groups together exceed their memory budget.
func (g *readyGroup) clearLargeWindowIfUnserved() {
	if !g.hasAgents() && (g.jobWindow.Len() > maxUnservedWindowJobs || g.jobWindow.Len() > 0 && g.jobWindow.SharedUsageOverBudget()) {
		g.jobWindow.Clear()
	}
}

// maxUnservedWindowJobs is the most jobs that a window holds while no agent serves its group.
const maxUnservedWindowJobs = 256
