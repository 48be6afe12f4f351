package model

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen constraints.go

//msgp:ignore ConstraintKey
//msgp:replace job.ID with:int64

// Constraints are the fields of a job that restrict when and where it can be dispatched.
type Constraints struct {
	Concurrency []job.Concurrency `msg:"c,omitempty"`
	Rate        []job.Rate        `msg:"r,omitempty"`
	// FairnessKey identifies the job's tenant for fair queuing.
	FairnessKey string `msg:"f,omitempty"`
	// AgentSelector selects the agents that may run the job. "" selects all.
	AgentSelector string `msg:"q,omitempty"`
	// Placement is the strategy for choosing among the eligible agents. "" chooses the least
	// loaded.
	Placement string `msg:"p,omitempty"`
	// Resources are those of which the job needs any units.
	Resources job.Resources `msg:"rs,omitzero"`
	// DisplacementScope is a copy of Spec.DisplacementScope.
	DisplacementScope string `msg:"d,omitempty"`
	// RestoresAgent is a copy of Spec.RestoresAgent.
	RestoresAgent string `msg:"ra,omitempty"`
	// PinnedVersion is the result of Job.RequiredVersion.
	PinnedVersion string `msg:"v,omitempty"`
	// LockHolders lists the jobs whose locks the job may use: its ancestors, and itself if it holds any.
	LockHolders []job.ID `msg:"h,omitempty"`
	// RatesPaid is a copy of StepLedger.RatesPaid.
	RatesPaid bool `msg:"rp,omitempty"`
}

// ConstraintKey is the encoded form of Constraints. Pending jobs with the same ConstraintKey, queue
// and type are grouped together for dispatch. "" means no constraints.
type ConstraintKey string

// ConstraintKeyOf returns the encoded scheduling constraints of a submission, or "" if it has none.
// For a stored job, use Job.ConstraintKey.
func ConstraintKeyOf(s *Spec) ConstraintKey { return constraintKey(s, "", nil, false) }

func constraintKey(s *Spec, pinnedVersion string, lockHolders []job.ID, ratesPaid bool) ConstraintKey {
	resources := s.Resources.Positive()
	anyAgent := s.Requires == "" && s.Placement == "" && resources == nil && pinnedVersion == ""
	if anyAgent && !s.HasLimitKeys() {
		if ratesPaid { // the job's queue may have a rate limit
			return (&Constraints{RatesPaid: true}).key()
		}
		return ""
	}

	constraints := Constraints{
		Concurrency:       s.Concurrency,
		Rate:              s.Rate,
		FairnessKey:       s.FairnessKey,
		AgentSelector:     s.Requires,
		Placement:         s.Placement,
		Resources:         resources,
		DisplacementScope: s.DisplacementScope,
		RestoresAgent:     s.RestoresAgent,
		PinnedVersion:     pinnedVersion,
		LockHolders:       lockHolders,
		RatesPaid:         ratesPaid,
	}
	return constraints.key()
}

func (c *Constraints) key() ConstraintKey {
	encoded, _ := c.MarshalMsg(make([]byte, 0, 64)) // encoding Constraints cannot fail
	return ConstraintKey(encoded)
}

// HasLimitKeys reports whether the job has a concurrency, rate or fairness key.
func (s *Spec) HasLimitKeys() bool { return len(s.Concurrency)+len(s.Rate) > 0 || s.FairnessKey != "" }

// ConstraintKey returns the encoded constraints under which the job is dispatched.
//
// The result normally equals the submission's key, but some of the limits' WhenFull policies are replaced
// with job.QueueWhenFull in three cases:
//   - The job has run. The concurrency policies job.DropWhenFull and job.KeepNewest never cancel a running
//     job, so they must not cancel one between its attempts either.
//   - The job has finished any attempt, even a revoked one. That attempt may itself have used up a rate
//     limit, so every rate policy is replaced.
//   - The job is cleaning up or stopping its saga. It has already been cancelled, so it waits under every policy.
//
// The key of a job that resumes its steps also has RatesPaid.
//
// An attempt in progress does not count. A dispatch therefore does not change the job's key, unless it
// pins a job that already has saved progress.
func (j *Job) ConstraintKey() ConstraintKey {
	endedAfterRunning := func(a job.Attempt) bool { return a.Outcome != 0 && a.Outcome != job.OutcomeRevoked }
	hasRun := j.AttemptsDropped > 0 || j.HasSavedProgress() || slices.ContainsFunc(j.Attempts, endedAfterRunning)
	hasFinishedAttempt := len(j.Attempts) > 0 && j.Attempts[0].Outcome != 0
	if !hasRun && !hasFinishedAttempt {
		return constraintKey(j.Spec, j.RequiredVersion(), j.lockHolders(), false)
	}

	spec := *j.Spec
	spec.Concurrency = slices.Clone(spec.Concurrency)
	spec.Rate = slices.Clone(spec.Rate)

	for i := range spec.Concurrency {
		limit := &spec.Concurrency[i]
		couldCancelStartedJob := hasRun && limit.WhenFull != job.CancelOldest
		if couldCancelStartedJob || j.Unwinding() {
			limit.WhenFull = job.QueueWhenFull
		}
	}
	for i := range spec.Rate {
		spec.Rate[i].WhenFull = job.QueueWhenFull
	}
	return constraintKey(&spec, j.RequiredVersion(), j.lockHolders(), j.Ledger != nil && j.Ledger.RatesPaid)
}

// Constraints decodes a result of ConstraintKeyOf.
func (k ConstraintKey) Constraints() (c Constraints, err error) {
	if k != "" {
		_, err = c.UnmarshalMsg([]byte(k))
	}
	return c, err
}
