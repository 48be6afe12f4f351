package cancelorder

import (
	"cmp"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// MayRelease reports whether the end of j could start another job. If it cannot, j needs no place in a Plan,
// and should be cancelled before the Plan's jobs.
func MayRelease(j *model.Job) bool {
	blocksOrderedJobs := j.JobAhead == 0 && j.JobBehind != 0
	return j.HasDependents() || blocksOrderedJobs || stageOf(j.Public()) != holdsNothing
}

// A stage classifies jobs by what they hold, when the jobs that wait for it cannot be named.
// Lower stages are cancelled first.
type stage int

const (
	holdsNothing stage = iota
	holdsScheduleTurn
	mayBeOwner  // a job with saved progress may be waiting for a child or a run
	wakesOwner  // a parent or a run continues when the job ends
	mayHoldLock // a job with saved progress keeps its locks between attempts
	// A dispatched job may still be waiting on its agent for the slot of a running job.
	mayHoldSlot
	holdsSlot
)

func stageOf(j *job.Job) stage {
	hasProgress := j.Checkpoint != nil || j.Steps != nil
	mayBeLock := func(c job.Concurrency) bool { return c.Limit <= 1 } // zero refers to a declared limit
	switch {
	case j.State == job.Running:
		return holdsSlot
	case j.State == job.Dispatched:
		return mayHoldSlot
	case hasProgress && slices.ContainsFunc(j.Concurrency, mayBeLock):
		return mayHoldLock
	case j.Parent != nil || j.RunStep != nil:
		return wakesOwner
	case hasProgress:
		return mayBeOwner
	case j.Schedule != "" && !j.AwaitsTurn:
		return holdsScheduleTurn
	}
	return holdsNothing
}

// Target is a job to cancel, at the revision that was added to the Plan.
type Target struct {
	ID  job.ID
	Rev uint64
}

// Plan collects the jobs of one namespace that are cancelled together. It keeps no payloads.
// The zero value is an empty plan.
type Plan struct {
	entries []*entry
	byID    map[job.ID]*entry
	// dependents maps a job to the entries that wait for it to end.
	dependents map[job.ID][]*entry
	// followers maps an ordering key to the entries that are not first in its order.
	followers map[string][]*entry
}

type entry struct {
	Target
	parent      job.ID
	leadsKey    string // the job's ordering key, if no job is ahead of it
	rank        rank
	rankStarted bool
}

// A rank identifies a wave. The depth orders the jobs of one stage that wait for each other.
type rank struct {
	stage stage
	depth int
}

func (r rank) compare(other rank) int {
	return cmp.Or(cmp.Compare(r.stage, other.stage), cmp.Compare(r.depth, other.depth))
}

// Add adds a job, unless the plan already has it.
func (p *Plan) Add(j *job.Job) {
	if p.byID == nil {
		p.byID = map[job.ID]*entry{}
		p.dependents = map[job.ID][]*entry{}
		p.followers = map[string][]*entry{}
	}
	if p.byID[j.ID] != nil {
		return
	}

	e := &entry{Target: Target{ID: j.ID, Rev: j.Rev}, rank: rank{stage: stageOf(j)}}
	p.entries = append(p.entries, e)
	p.byID[j.ID] = e

	for _, id := range j.WaitingFor {
		p.dependents[id] = append(p.dependents[id], e)
	}
	if j.Parent != nil {
		e.parent = j.Parent.Job
	}
	if j.JobAhead != 0 {
		p.followers[j.OrderingKey] = append(p.followers[j.OrderingKey], e)
	} else {
		e.leadsKey = j.OrderingKey
	}
}

// Waves returns the jobs in groups. Finish cancelling each group before you start the next. The jobs of one
// group may be cancelled concurrently. Call Waves once, after the last call to Add.
func (p *Plan) Waves() [][]Target {
	byRank := map[rank][]Target{}
	for _, e := range p.entries {
		r := p.rankOf(e)
		byRank[r] = append(byRank[r], e.Target)
	}

	var waves [][]Target
	for _, r := range slices.SortedFunc(maps.Keys(byRank), rank.compare) {
		wave := byRank[r]
		if r.stage != holdsNothing { // among equals, an older job is more likely to hold what a newer one waits for
			slices.SortFunc(wave, func(a, b Target) int { return cmp.Compare(b.ID, a.ID) })
		}
		waves = append(waves, wave)
	}
	return waves
}

// rankOf raises the rank of e above the ranks of the entries that wait for it, and returns it. It visits
// each entry once, so it also ends on a cycle.
func (p *Plan) rankOf(e *entry) rank {
	if e.rankStarted {
		return e.rank
	}
	e.rankStarted = true

	waiters := slices.Concat(p.dependents[e.ID], p.followers[e.leadsKey])
	if parent := p.byID[e.parent]; parent != nil {
		waiters = append(waiters, parent)
	}
	for _, waiter := range waiters {
		if r := p.rankOf(waiter); r.compare(e.rank) >= 0 {
			e.rank = rank{stage: r.stage, depth: r.depth + 1}
		}
	}
	return e.rank
}
