// Package oncall tests that the default alert reports incidents and is otherwise quiet. It replays two
// scenarios in virtual time: a few hours of each by default, and all of it as a long test. The leader
// fails over twice during each incident.
//
//   - week_test.go is a week of an online shop's application jobs.
//   - month_test.go is a month of 60 schedules on ten hosts.
//
// To replay everything, or some days of the month with the text of each message:
//
//	ORRERY_TEST_LONG=1 go test ./internal/testing/oncall -v -seed 2
//	go test ./internal/testing/oncall -v -run NamesSchedules -days 18-19 -text
//
// The traffic and the incidents were written without knowledge of the detection rules. Do not adjust
// them to suit a rule.
package oncall
