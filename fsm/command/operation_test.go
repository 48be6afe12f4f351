package command

import "github.com/orrery-io/orrery/api/job"

var sampleChange = job.JobChange{Priority: new(7), Queue: "q", RunAt: 1, Delay: 2, Payload: job.JSON(`1`), PayloadBytes: []byte{1}}

var _ = registerSamples(
	&EditJob{Job: 1, ExpectedRev: 2, Change: sampleChange},
	&StartOperation{Action: job.BulkSet, Filter: "type=a", JobChange: sampleChange, Reason: "r", Force: true, MaxJobsPerSecond: 5, MatchedJobCount: 6, TotalIsLowerBound: true},
	&AdvanceOperation{Operation: 1, ExpectedRev: 2, Jobs: []job.ID{3}, JobRevs: []uint64{4}, ScannedThroughID: 5, IsLastStep: true, RejectedJobs: []job.JobError{{Job: 6, Message: "m"}}},
	&StopOperation{Operation: 1, Error: "e"},
	&PruneOperations{Keys: []string{"1"}},
)
