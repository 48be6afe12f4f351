package scheduler

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// An agent declares how many units of each named resource it has. An attempt takes its job's units for exactly as
// long as it takes a slot. The leader only counts units; the agent decides which ones a handler gets.

// resourceNeeds is job.Resources in a form that can be part of a map key.
type resourceNeeds string

func (n resourceNeeds) resources() (resources job.Resources) {
	if n == "" {
		return nil
	}
	for item := range strings.SplitSeq(string(n), ",") {
		name, number, _ := strings.Cut(item, "=")
		units, _ := strconv.Atoi(number) // job.Resources.String has formatted it
		resources = append(resources, job.Resource{Name: name, Units: units})
	}
	return resources
}

// agentUnits counts the units of one agent.
type agentUnits struct {
	// used includes tentative dispatches.
	used job.Resources
	// holds lists the waiting jobs for which units are kept, in their order in line.
	holds []resourceHold
	// held is the sum of the holds' needs, whether or not those units are free yet.
	held job.Resources
	// couldStartJob is the result of canStartJob when the agent's availability was last updated.
	couldStartJob bool
}

// resourceHold keeps an agent's units for a job that does not fit yet.
type resourceHold struct {
	job   job.ID
	needs job.Resources
}

// addUnits adds needs to total, or subtracts them if sign is -1. The result is unsorted, and may reuse total's memory.
func addUnits(total, needs job.Resources, sign int) job.Resources {
	for _, need := range needs {
		i := slices.IndexFunc(total, func(r job.Resource) bool { return r.Name == need.Name })
		if i < 0 {
			i = len(total)
			total = append(total, job.Resource{Name: need.Name})
		}

		total[i].Units += sign * need.Units
		if total[i].Units == 0 {
			total = slices.Delete(total, i, i+1)
		}
	}
	return total
}

func (a *agent) hasResources() bool { return len(a.registration.Resources) > 0 }

// canStartJob reports whether the agent has credit and a free slot.
func (a *agent) canStartJob() bool { return a.classHeapEntry.InHeap() && a.hasFreeSlot() }

// freeUnits is negative if the agent has returned with fewer units than its attempts take.
func (a *agent) freeUnits(name string) int {
	return a.registration.Resources.Units(name) - a.units.used.Units(name)
}

// unheldUnits returns how many free units the holds leave over. It is negative if they lack some.
func (a *agent) unheldUnits(name string) int { return a.freeUnits(name) - a.units.held.Units(name) }

// isFullyHeld reports whether the agent has holds, and they leave nothing over of any resource in needs.
func (a *agent) isFullyHeld(needs job.Resources) bool {
	isLeftOver := func(need job.Resource) bool { return a.unheldUnits(need.Name) > 0 }
	return len(a.units.holds) > 0 && !slices.ContainsFunc(needs, isLeftOver)
}

// resourceFit measures how well a job's needs fit the units that an agent's attempts and holds leave over. Both
// fields are sums over the resources, in multiples of the job's needs.
type resourceFit struct{ missing, spare float64 }

func (a *agent) fitOf(needs job.Resources) (fit resourceFit) {
	for _, need := range needs {
		left := a.unheldUnits(need.Name) - need.Units
		if left < 0 {
			fit.missing -= float64(left) / float64(need.Units)
		} else {
			fit.spare += float64(left) / float64(need.Units)
		}
	}
	return fit
}

// fitsTighter reports whether a job leaves fewer units over on a than on b, which keeps whole machines free for
// wide jobs. Ties go to the less loaded agent.
func (a *agent) fitsTighter(b *agent, needs job.Resources) bool {
	if spare, otherSpare := a.fitOf(needs).spare, b.fitOf(needs).spare; spare != otherSpare {
		return spare < otherSpare
	}
	return a.lessLoaded(b)
}

// wholeShare represents 1 in a share. Shares are integers, so that adding and subtracting them leaves no remainder.
const wholeShare = 1 << 30

// largestShare returns the largest fraction of its slots or of one of its resources that a job takes of an agent.
func (a *agent) largestShare(needs job.Resources) int64 {
	share := wholeShare / int64(max(1, a.registration.Slots))
	for _, need := range needs {
		capacity := max(1, need.Units, a.registration.Resources.Units(need.Name))
		share = max(share, wholeShare*int64(need.Units)/int64(capacity))
	}
	return share
}

// extraSlots returns how many slots beyond the first a job's largest share of the agent is worth, in units of
// wholeShare.
func (a *agent) extraSlots(needs job.Resources) int64 {
	if len(needs) == 0 {
		return 0
	}
	return max(0, a.largestShare(needs)*int64(a.registration.Slots)-wholeShare)
}

// unitClaim is the units that an attempt or a tentative dispatch takes.
type unitClaim struct {
	agent       *agent
	constraints *dispatchConstraints
	share       int64
}

// take counts a job's units as used until release is called. It returns nil if the job needs none.
func (rl *resourceLine) take(a *agent, c *dispatchConstraints) *unitClaim {
	if c.resources == nil {
		return nil
	}

	claim := &unitClaim{agent: a, constraints: c, share: a.largestShare(c.resources)}
	a.units.used = addUnits(a.units.used, c.resources, 1)
	c.tenant.addExtraLoad(claim.share-wholeShare, rl.clock.now())
	return claim
}

// release reverses take. The claim may be nil. The duration is zero if the job has not run.
func (rl *resourceLine) release(claim *unitClaim, ranFor time.Duration) {
	if claim == nil {
		return
	}

	c := claim.constraints
	units := &claim.agent.units
	units.used = addUnits(units.used, c.resources, -1)
	c.tenant.addExtraLoad(wholeShare-claim.share, rl.clock.now())
	if pool := c.resourcePool; pool != nil && ranFor > 0 {
		usage := time.Duration(ranFor.Seconds() * float64(claim.share) / wholeShare * float64(time.Second))
		pool.avgJobUsage = movingAverage(pool.avgJobUsage, usage)
	}
	rl.markStale()
}

// releaseUnits frees the units of an attempt whose slot has become free.
func (tb *attemptTable) releaseUnits(att *attempt) {
	if att.units == nil {
		return
	}

	var ranFor time.Duration
	if att.dispatchSentAt > 0 {
		ranFor = tb.limiters.clock.now() - att.dispatchSentAt
	}
	tb.limiters.resources.release(att.units, ranFor)
}

// resourceUsage returns the use of each of the agent's resources.
func (a *agent) resourceUsage() (usage []api.ResourceUsage) {
	for _, r := range a.registration.Resources {
		usage = append(usage, api.ResourceUsage{
			Name:  r.Name,
			Units: r.Units,
			Used:  min(a.units.used.Units(r.Name), r.Units), // a dispatch can briefly count as tentative and as an attempt
			Held:  min(a.units.held.Units(r.Name), max(0, a.freeUnits(r.Name))),
		})
	}
	return usage
}

// storeAgentResources completes the rows of the agents that registered before the cluster version allowed it to
// store their resources.
func (t *leaderTerm) storeAgentResources(fx *deferredEffects) {
	for _, a := range t.agents.byKey {
		if !a.hasResources() || !a.connected() || a.registrationRejected {
			continue
		}
		if row, err := t.scheduler.machine.Agent(a.key); err == nil && row.Session == a.sessionID && len(row.Resources) == 0 {
			fx.queueProposal(&command.SetAgent{Agent: a.registration}, nil)
		}
	}
}
