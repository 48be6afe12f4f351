package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen rollout.go

//msgp:replace job.Duration with:int64
//msgp:replace RolloutPhase with:uint8

// Rollout holds the options with which a step with an "agents" field started, and its position among
// the batches. The list of its targets is stored at ItemListRunItemNumber.
type Rollout struct {
	// BatchSizes are the sizes of the first batches of each round. The last size repeats.
	BatchSizes []int64 `msg:"bs,omitempty"`
	// Tolerated and ToleratedUnreachable are the budgets for failed and unreachable targets.
	Tolerated            int64 `msg:"tf,omitempty"`
	ToleratedUnreachable int64 `msg:"tu,omitempty"`
	PauseOverBudget      bool  `msg:"p,omitempty"`
	// Offline is "fail", "skip" or "wait".
	Offline          string       `msg:"o,omitempty"`
	UnreachableAfter job.Duration `msg:"ua,omitempty"`
	Lock             string       `msg:"l,omitempty"`
	// IsSample is set if the targets are only some of the matching agents. Such a step is usually a canary,
	// so it fails unless a target succeeds.
	IsSample bool `msg:"s,omitempty"`
	// IsSurvey is set if both budgets are 100%. Such a step only collects results, so it may reach no agent.
	IsSurvey bool `msg:"sv,omitempty"`

	// Phase is zero in a compensation, which has no gates or budgets.
	Phase RolloutPhase `msg:"ph,omitempty"`
	// Round is 1 at the start, and increases with each retry of the run.
	Round int `msg:"r,omitempty"`
	// Batch is the number of the current batch, or zero before the first. BatchRoom is how many more
	// targets may start in it.
	Batch     int64 `msg:"b,omitempty"`
	BatchRoom int64 `msg:"br,omitempty"`
	// SizesUsed is how many of BatchSizes this round has used. The last of them is the current batch's size.
	SizesUsed int `msg:"su,omitempty"`
	// GatedBatch is the latest batch after which the gate passed.
	GatedBatch int64 `msg:"gb,omitempty"`
	// FirstGoodBatch and LastGoodBatch are the first and the latest batch in which a target succeeded, or zero.
	FirstGoodBatch int64 `msg:"fg,omitempty"`
	LastGoodBatch  int64 `msg:"lg,omitempty"`
	// The targets that had failed or were unreachable when the rollout last paused its run are excused, and do
	// not count toward the budgets.
	ExcusedFailed      int64 `msg:"ef,omitempty"`
	ExcusedUnreachable int64 `msg:"eu,omitempty"`
	// NamedAgents are the first few agents that were unreachable or, in a compensation, that could not be
	// restored. Error messages list them.
	NamedAgents []string `msg:"na,omitempty"`
}

// BeginBatch moves the rollout to its next batch. If no target in the current batch has succeeded, the next
// batch has the same size, because nothing has shown that a larger one is safe.
func (r *Rollout) BeginBatch() {
	isFirstOfRound := r.SizesUsed == 0
	hadSuccess := r.LastGoodBatch == r.Batch
	if isFirstOfRound || hadSuccess {
		r.SizesUsed = min(r.SizesUsed+1, len(r.BatchSizes))
	}
	r.Batch++
	r.BatchRoom = r.BatchSizes[r.SizesUsed-1]
}

// CanaryPassed reports whether the gate has passed after a target had succeeded.
func (r *Rollout) CanaryPassed() bool {
	return 0 < r.FirstGoodBatch && r.FirstGoodBatch <= r.GatedBatch
}

// RunAgent is the agent for which a step with an "agents" field started a run.
//
//apigen:public
type RunAgent struct {
	ID string `json:"id" msg:"i"`
	// Labels are the agent's labels when its work started.
	Labels job.Labels `json:"labels,omitempty" msg:"l,omitempty"`
}

// Error kinds of a step whose job was cancelled because the agent of a rollout's target stayed offline.
const (
	// AgentUnreachableErrorKind means that none of the target's work had started.
	AgentUnreachableErrorKind = "agent_unreachable"
	// AgentLostErrorKind means that some had, so the state of the machine is unknown.
	AgentLostErrorKind = "agent_lost"
)

// AgentUnsuitableErrorKind is the error kind of a step whose job was cancelled because the agent of a rollout's
// target is connected, but does not handle the job's type, serve its queue or match its selector.
const AgentUnsuitableErrorKind = "agent_unsuitable"

// SupersededErrorKind is the error kind of a target's run that could not take its lock, because a newer rollout had.
const SupersededErrorKind = "rollout_superseded"
