package command

import "github.com/orrery-io/orrery/api/job"

var _ = registerSamples(
	&SaveStep{Job: 1, Fence: 2, Name: "n", Result: job.JSON(`{"a":1}`), Error: &job.Failure{Kind: "k"}, IsWait: true, Signal: "s", Timeout: 5},
	&SignalJob{Job: 1, Name: "n", Payload: job.JSON(`1`), ExpectedRev: 2},
)
