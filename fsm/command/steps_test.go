package command

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

var _ = registerSamples(
	&StartChildren{Job: 1, Fence: 2, Name: "n", StepKind: job.StepMap, Count: 3, Digest: "d", Timeout: 4, After: 1, Waits: []Wait{{Signal: "s"}}, Offset: 1, Children: []Child{{Job: &Submit{Delay: 1}}}, Build: "b"},
	&StopChildren{Job: 1},
	&SaveStep{Job: 1, Fence: 2, Name: "n", RunTime: 3, OutputBytes: 4, After: 1, Result: job.JSON(`{"a":1}`), Error: &job.Failure{Kind: "k"}, Digest: "d", Attempt: 2, RetryAt: 5, Snoozed: true, ErrorPattern: "p", Build: "b"},
	&StartWait{Job: 1, Fence: 2, Name: "n", After: 3, Wait: Wait{Signal: "s", Timeout: 5}, Build: "b"},
	&EndWaits{Job: 1, Fence: 2, Seen: 3, Waits: []string{"n"}, Cancel: true},
	&AllowCleanup{Job: 1, Fence: 2, Timeout: 3},
	&ContinueJob{Job: 1, Fence: 2, Next: model.Continuation{Payload: job.JSON(`1`)}},
	&UpdateSaga{Job: 1, Fence: 2, Action: SagaBegin, Saga: "s", Step: "n", Attempt: 3, Expected: true, NoEffect: true, Compensation: &Submit{Delay: 1}},
	&RollBackJob{Job: 1, ExpectedRev: 2},
	&SignalJob{Job: 1, Name: "n", Payload: job.JSON(`1`), ExpectedRev: 2},
)
