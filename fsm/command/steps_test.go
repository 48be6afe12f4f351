package command

import "github.com/orrery-io/orrery/api/job"

var _ = registerSamples(
	&StartChildren{Job: 1, Fence: 2, Name: "n", StepKind: job.StepMap, Count: 3, Digest: "d", Timeout: 4, Handled: []string{"h"}, Offset: 1, Children: []Child{{Job: &Submit{Delay: 1}}}},
	&StopChildren{Job: 1},
	&SaveStep{Job: 1, Fence: 2, Name: "n", RunTime: 3, Handled: []string{"h"}, Result: job.JSON(`{"a":1}`), Error: &job.Failure{Kind: "k"}, IsWait: true, Signal: "s", Timeout: 5},
	&SignalJob{Job: 1, Name: "n", Payload: job.JSON(`1`), ExpectedRev: 2},
)
