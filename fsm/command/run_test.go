package command

import "github.com/orrery-io/orrery/api/job"

var _ = sampled(
	&SetWorkflow{Name: "w", Description: "d", Source: []byte("steps: []"), Triggered: true, TriggerBytes: 20_000, When: Condition{Exists: true, Rev: 2}},
	&DeleteWorkflow{Name: "w", When: Condition{Rev: 2}},
	&StartRun{Spec: job.RunSpec{Workflow: "w", Version: 1, Input: job.JSON(`{}`), Tags: []string{"t"}}, IdempotencyKey: "k", BodyHash: []byte{1}, Origin: 3, AfterFault: true, First: &AdvanceRun{Jobs: []Submit{{Assign: &Assign{Agent: "a", Rates: []RateMark{{}}}}}}},
	&TellRun{Run: 1, Message: job.RunMessage{Kind: job.RunSignal, Name: "go", Payload: job.JSON(`1`)}},
	&SeenEvents{Through: 7, Faults: []TriggerFault{{Workflow: "w", Text: "t", Quiet: true}}},
	&DeleteRuns{Runs: []job.ID{1}, Anywhere: true},
)
