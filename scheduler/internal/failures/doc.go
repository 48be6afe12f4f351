// Package failures decides when the failures of a job type or workflow are an incident.
//
// The state machine only counts results, in a [record.ResultLog]. [Evaluate] applies the rules to the
// results that follow the log's summary, and package detector stores the outcome as the next
// summary. Changing a rule therefore needs no cluster version. See
// docs/decisions/0052-detection-outside-apply.md.
//
//   - rules.go: the rules and their thresholds
//   - stats.go: the state of the rules, which is the content of a summary
//   - evaluate.go: feeds a result log to the rules
package failures
