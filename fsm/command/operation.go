package command

//go:generate go run ../../internal/cmd/msgpgen operation.go

//msgp:limit arrays:100000 maps:100000 marshal:true

//msgp:replace job.ID with:int64
//msgp:replace job.BulkAction with:uint8

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/gate"
)

// EditJob edits a waiting job.
type EditJob struct {
	Job job.ID `msg:"j"`
	// If ExpectedRev is nonzero, the job must have this revision, or the command is rejected.
	ExpectedRev uint64        `msg:"v,omitempty"`
	Change      job.JobChange `msg:"s"`
}

// Kind implements Command.
func (*EditJob) Kind() Kind { return KindEditJob }

// StartOperation starts a bulk operation on all jobs that match a filter. Its fields correspond to
// those of job.Operation.
type StartOperation struct {
	Action            job.BulkAction `msg:"a"`
	Filter            string         `msg:"f,omitempty"`
	JobChange         job.JobChange  `msg:"s"`
	Reason            string         `msg:"r,omitempty"`
	Force             bool           `msg:"fo,omitempty"`
	MaxJobsPerSecond  int            `msg:"ps,omitempty"`
	MatchedJobCount   int64          `msg:"n,omitempty"`
	TotalIsLowerBound bool           `msg:"al,omitempty"`
}

// Kind implements Command.
func (*StartOperation) Kind() Kind { return KindStartOperation }

// MinSchemaVersion implements VersionGated. Earlier versions cannot parse a filter with newer terms.
func (c *StartOperation) MinSchemaVersion() int {
	hasTerm := func(name string) bool { return strings.Contains("&"+c.Filter, "&"+name+"=") }
	if hasTerm("error") {
		return gate.ErrorFilter
	}
	if hasTerm("ordering_key") {
		return gate.OrderingKeys
	}
	return 0
}

// AdvanceOperation processes the next group of jobs in a bulk operation. It changes the jobs and
// records the operation's progress atomically. To prevent a step from being applied twice, the
// command is rejected if the operation's revision differs from ExpectedRev.
type AdvanceOperation struct {
	Operation   job.ID `msg:"o"`
	ExpectedRev uint64 `msg:"v"`
	// Jobs lists the matching jobs. JobRevs holds the revision that each job had when the leader
	// selected it. A job that has changed since then is revisited in a later step.
	Jobs    []job.ID `msg:"j,omitempty"`
	JobRevs []uint64 `msg:"jv,omitempty"`
	// RejectedJobs lists the jobs that match the filter but cannot be changed, because the change
	// failed the leader's admission checks. The operation counts these jobs as failed.
	RejectedJobs []job.JobError `msg:"rj,omitempty"`
	// ScannedThroughID is the job ID up to which the leader has examined all jobs.
	ScannedThroughID job.ID `msg:"p"`
	// IsLastStep is true if no jobs remain to be examined.
	IsLastStep bool `msg:"l,omitempty"`
}

// Kind implements Command.
func (*AdvanceOperation) Kind() Kind { return KindAdvanceOperation }

// StopOperation stops a running operation. The operation is marked as failed if Error is set, and as
// cancelled otherwise.
type StopOperation struct {
	Operation job.ID `msg:"o"`
	Error     string `msg:"e,omitempty"`
}

// Kind implements Command.
func (*StopOperation) Kind() Kind { return KindStopOperation }

// PruneOperations deletes finished operations. Running operations are skipped.
type PruneOperations struct {
	Keys []string `msg:"k"`
}

// Kind implements Command.
func (*PruneOperations) Kind() Kind { return KindPruneOperations }
