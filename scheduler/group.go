package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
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
	return groupKey{queue: j.QueueKey(), jobType: j.Type, constraintKey: j.ConstraintKey()}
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
	// missedChances counts how often a limit has unblocked the group since its last dispatch. reservationSeq
	// is the sequence number of the group's reservation, or zero if it has none. See reservation.go.
	missedChances  int
	reservationSeq int64
	// plannedStartMicros is the time on the rate clock for which the reservation keeps the group's rate
	// keys available, or zero.
	plannedStartMicros int64
	// awaitsSlotWithReservation is set once the group has passed all gates during its current reservation.
	awaitsSlotWithReservation bool
	// classLinks has one entry for each class that serves the group.
	classLinks []*groupClassLink
	// indexInRequirementList is the group's index in readyGroups.byRequirement[requirement].
	indexInRequirementList int
	agentRequirement       agentRequirement

	// refilling is set while a database read to refill the window is queued or running.
	//
	// The read may miss jobs that become ready in the meantime. If such a job sorts after the end
	// of the window, it is saved in arrivedDuringRefill.
	refilling           bool
	arrivedDuringRefill []window.Job

	// These fields keep a new job from overtaking jobs whose submission is still being committed.
	// Such jobs are not in the group's window yet. Scheduler.PrepareEntry could therefore treat the
	// group as empty and dispatch the new job immediately.
	//
	// unassignedProposals counts the uncommitted log entries that add a job to this group without
	// dispatching it. lastSkippedByPrepare is the latest such entry. PrepareEntry resumes assigning
	// agents to the group's jobs once the count is zero and the event feed has reached
	// awaitedFeedIndex.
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

// firstJob returns the group's next job, which determines how the group sorts among other groups.
// If the group has no jobs in memory, firstJob returns a placeholder. The placeholder sorts first
// if the group may have jobs in the database, and last otherwise. A group with a reservation also
// returns a placeholder, which sorts before everything but older reservations.
func (g *readyGroup) firstJob() window.Job {
	if g.reservationSeq != 0 {
		return window.Job{Priority: window.BeforeFirst.Priority + 1, ID: job.ID(g.reservationSeq)}
	}
	if first, ok := g.jobWindow.Head(); ok {
		return first
	}
	if !g.jobWindow.HoldsAllJobs {
		return window.BeforeFirst
	}
	return window.Job{Priority: -1}
}

// agentRequirement specifies the agents that may run a group's jobs. It has a queue and a type, and
// optionally a selector, a placement strategy and resources.
type agentRequirement struct {
	queue                   model.Key
	jobType                 string
	selectorText, placement string
	// pinnedVersion, if set, is the version that an agent's handler must have.
	pinnedVersion string
	// onlyAgentID, if set, is the ID of the only eligible agent.
	onlyAgentID string
	// restoredAgentID, if set, is the ID of an agent that is eligible even if it accepts no other jobs.
	restoredAgentID string
	// resources, if set, are the units that an agent must have in all.
	resources resourceNeeds
}

// needsPool reports whether the requirement needs its own pool of agents. A pool is needed if the
// requirement has a selector, a placement strategy, resources, a specific agent or an ancestor's pin.
func (r *agentRequirement) needsPool() bool {
	return r.selectorText != "" || r.placement != "" || r.resources != "" || r.onlyAgentID != "" || model.MayNameAncestor(r.pinnedVersion)
}

// groupClassLink connects a group of pending jobs to a class of agents that can run them. The class
// keeps the link in its heap or fair queue while the group has jobs and is not blocked.
type groupClassLink struct {
	minheap.Position

	class *agentClass
	group *readyGroup
	// lane is set while this link is a member of a fair queue.
	//
	// The fairQueue field is set on a different kind of link, which represents a whole fair queue.
	// Such a link has a nil group.
	lane      *tenantLane
	fairQueue *fairQueue
	// sortKeyJob is a cached copy of the group's first job, and determines the link's position in
	// the heap. If the copy is out of date, the link may be placed too early, but never too late.
	sortKeyJob window.Job
}

// removeReadyLinks withdraws the group from its classes until it is offered to them again.
func (g *readyGroup) removeReadyLinks() {
	for _, l := range g.classLinks {
		l.class.removeReadyLink(l)
	}
}

// expectsJobs reports whether a database read or an uncommitted log entry may add jobs to the group.
func (g *readyGroup) expectsJobs() bool { return g.refilling || g.unassignedProposals > 0 }

// hasAgents reports whether a connected agent serves the group.
func (g *readyGroup) hasAgents() bool { return len(g.classLinks) > 0 }

// isServedByName is like hasAgents, but ignores type patterns.
func (g *readyGroup) isServedByName() bool {
	return slices.ContainsFunc(g.classLinks, func(l *groupClassLink) bool {
		return l.class.declaredTypes == nil || l.class.declaredTypes[g.key.jobType] != ""
	})
}

// clearLargeWindowIfUnserved frees memory by dropping the jobs that the group keeps in memory (its
// window). It does nothing if an agent serves the group. Otherwise, it clears the window in two
// cases:
//   - The window holds more than maxUnservedWindowJobs jobs, and all windows together hold more than
//     window.MaxCapacity. A smaller backlog stays, so that its first agent does not wait for a flush.
//   - The windows of all groups together exceed their memory budget.
func (g *readyGroup) clearLargeWindowIfUnserved() {
	jobs := g.jobWindow.Len()
	crowded := jobs > maxUnservedWindowJobs && g.jobWindow.Usage.TotalJobs > window.MaxCapacity
	overBudget := jobs > 0 && g.jobWindow.SharedUsageOverBudget()
	if (crowded || overBudget) && !g.hasAgents() {
		g.jobWindow.Clear()
	}
}

// maxUnservedWindowJobs is the size above which a window may be cleared because no agent serves it.
const maxUnservedWindowJobs = 256
