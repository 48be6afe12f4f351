package command

//go:generate go run ../../internal/msgpgen operation.go

//msgp:limit arrays:100000 maps:100000 marshal:true

//msgp:replace job.ID with:int64
//msgp:replace job.BulkAction with:uint8

import "github.com/orrery-io/orrery/api/job"

// SetJob changes a job that waits.
type SetJob struct {
	Job job.ID `msg:"j"`
	// ExpectedRev has the command refused when the job has another revision; zero takes any.
	ExpectedRev uint64     `msg:"v,omitempty"`
	Change      job.Change `msg:"s"`
}

// Kind implements Command.
func (*SetJob) Kind() Kind { return KindSetJob }

// StartOperation begins to do something to all jobs that a filter selects. The fields are
// those of job.Operation.
type StartOperation struct {
	Action            job.BulkAction `msg:"a"`
	Filter            string         `msg:"f,omitempty"`
	JobChange         job.Change     `msg:"s"`
	Reason            string         `msg:"r,omitempty"`
	MaxJobsPerSecond  int            `msg:"ps,omitempty"`
	MatchedJobCount   int64          `msg:"n,omitempty"`
	TotalIsLowerBound bool           `msg:"al,omitempty"`
}

// Kind implements Command.
func (*StartOperation) Kind() Kind { return KindStartOperation }

// StepOperation applies an operation to some jobs and advances its position atomically. It is
// rejected unless the operation's revision is ExpectedRev, so no step is applied twice.
type StepOperation struct {
	Operation   job.ID `msg:"o"`
	ExpectedRev uint64 `msg:"v"`
	// Jobs are the matching jobs, and JobRevs their revisions when the leader selected them. A job
	// that has changed since then is revisited in a later step.
	Jobs    []job.ID `msg:"j,omitempty"`
	JobRevs []uint64 `msg:"jv,omitempty"`
	// RejectedJobs are selected jobs for which the change was not admitted. They count as failed.
	RejectedJobs []job.JobError `msg:"rj,omitempty"`
	// ScannedThroughID is up to where the leader has looked at all jobs.
	ScannedThroughID job.ID `msg:"p"`
	// IsLastStep means that there are no more.
	IsLastStep bool `msg:"l,omitempty"`
}

// Kind implements Command.
func (*StepOperation) Kind() Kind { return KindStepOperation }

// EndOperation ends an operation that is under way: as failed when it says why, else as
// cancelled.
type EndOperation struct {
	Operation job.ID `msg:"o"`
	Error     string `msg:"e,omitempty"`
}

// Kind implements Command.
func (*EndOperation) Kind() Kind { return KindEndOperation }

// ForgetOperations removes operations that have ended. Others are passed over.
type ForgetOperations struct {
	// Keys are those of the operations.
	Keys []string `msg:"k"`
}

// Kind implements Command.
func (*ForgetOperations) Kind() Kind { return KindForgetOperations }
