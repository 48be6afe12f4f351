// Package oncall tests that the default alert reports incidents and is otherwise quiet. It replays
// traffic in virtual time: a few hours by default, and a week as a long test. The leader fails over
// twice during each incident.
//
//	ORRERY_TEST_LONG=1 go test ./internal/testing/oncall -v -seed 2
//
// The traffic and the incidents were written without knowledge of the detection rules. Do not adjust
// them to suit a rule.
package oncall
