package wire

import (
	"slices"
	"strings"
	"testing"
)

func TestResultRejectsDataOfOtherOutcomes(t *testing.T) {
	t.Parallel()
	for field, tt := range map[string]struct {
		result   Result
		outcomes string
	}{
		"nothing":   {Result{}, "completed failed timed_out cancelled snoozed replay not_ready"},
		"error":     {Result{Error: &Failure{}}, "completed failed timed_out cancelled snoozed not_ready"},
		"unknown":   {Result{Unknown: &UnknownOutcome{}}, "failed timed_out cancelled"},
		"unhandled": {Result{Unhandled: 1}, "failed"},
		"snooze_ms": {Result{SnoozeMillis: 1}, "snoozed"},
		"waits":     {Result{Waits: []string{"nap"}}, "suspended"},
	} {
		for _, o := range reportedOutcomes {
			tt.result.Outcome = o.String()
			want := slices.Contains(strings.Fields(tt.outcomes), o.String())
			if err := tt.result.Validate(); (err == nil) != want {
				t.Errorf("%s with %s: got the error %v, want valid = %t", o, field, err, want)
			}
		}
	}
}
