package command

import "github.com/orrery-io/orrery/api/job"

var _ = registerSamples(
	&SetWorkflow{Name: "w", Description: "d", Source: []byte("steps: []"), HasTriggers: true, TriggerMemoryBytes: 20_000, Precondition: Condition{Exists: true, Rev: 2}},
	&DeleteWorkflow{Name: "w", Precondition: Condition{Rev: 2}},
	&StartRun{Spec: job.RunSpec{Workflow: "w", Version: 1, Input: job.JSON(`{}`), Tags: []string{"t"}}, IdempotencyKey: "k", BodyHash: []byte{1}, OriginRun: 3, AfterTriggerError: true, FirstTransition: &AdvanceRun{Jobs: []Submit{{Assign: &Assign{Agent: "a", Rates: []RateCharge{{}}}}}}},
	&TellRun{Run: 1, Message: job.RunMessage{Kind: job.RunSignal, Name: "go", Payload: job.JSON(`1`)}},
	&SeenEvents{Through: 7, Errors: []TriggerError{{Workflow: "w", Text: "t", SuppressEvent: true}}},
	&DeleteRuns{Runs: []job.ID{1}, AllNamespaces: true},
)
