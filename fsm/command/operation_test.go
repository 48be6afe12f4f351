package command

import "github.com/orrery-io/orrery/api/job"

var sampleChange = job.Change{Priority: new(7), Queue: "q", RunAt: 1, Delay: 2, Payload: job.JSON(`1`), PayloadBytes: []byte{1}}

var _ = registerSamples(
	&SetJob{Job: 1, Rev: 2, Set: sampleChange},
	&StartOperation{Action: job.BulkSet, Filter: "type=a", Set: sampleChange, Reason: "r", PerSecond: 5, Total: 6, TotalIsLowerBound: true},
	&StepOperation{Operation: 1, Rev: 2, Jobs: []job.ID{3}, Revs: []uint64{4}, Position: 5, IsLastStep: true, Rejected: []job.JobError{{Job: 6, Message: "m"}}},
	&EndOperation{Operation: 1, Error: "e"},
	&ForgetOperations{Keys: []string{"1"}},
)
