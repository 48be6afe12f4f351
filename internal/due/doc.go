// Package due determines which ticks of a schedule are due and which of them fire under its
// catch-up policy. The result depends only on the schedule and the current time.
package due
