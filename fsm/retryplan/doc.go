// Package retryplan determines what a manual retry does to the durable steps of a finished job. The state
// machine carries out the plan, and the API shows it in advance.
//
// Unless an operator overrides it, a retry removes an outcome only together with every step that could
// depend on it. Each step records how much of the history its handler had received when it began
// (job.Step.After). A step whose After is at least the number of a failure counts as a reaction to that
// failure, unless the agent reports that it withheld the failure (model.StepLedger.Unhandled).
//
// Plans are part of applying a command, so they must be a pure function of the stored rows.
//
//   - plan.go: plans for a tree of jobs
//   - steps.go: the fate of each step of one job
//   - refusal.go: retries that cannot help
package retryplan
