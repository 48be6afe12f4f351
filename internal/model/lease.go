package model

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
)

// CommandLease returns the InitialLease of the commands that s starts, or zero if it starts none. The template
// limits it to the schedule's interval, which matters only if a lost agent would hold up the following ticks.
func (s *Schedule) CommandLease() job.Duration {
	if s.Overlap == job.OverlapAllow && s.Template.InitialLease != 0 {
		return job.MaxAutomaticLease
	}
	return s.Template.InitialLease
}

// AttemptLease returns the lease of j's latest attempt, which every leader must honor. The cluster's lease
// setting applies instead if it is longer.
func (j *Job) AttemptLease() job.Duration {
	lease := j.Lease
	if lease == 0 {
		lease = j.InitialLease
		if lease == 0 && j.IsOneAttemptCommand() {
			lease = job.MaxAutomaticLease // a shorter lease would kill the command sooner, and recover nothing
		}
		lease = min(lease, cmp.Or(j.Timeout, lease)) // the attempt cannot last longer anyway
	}

	if n := len(j.Attempts); n > 0 {
		lease = max(lease, j.Attempts[n-1].Lease)
	}
	return lease
}
