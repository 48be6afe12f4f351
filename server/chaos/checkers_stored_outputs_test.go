//go:build linux

package chaos

import (
	"slices"
	"strconv"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func TestReceivedValues(t *testing.T) {
	const size = job.MaxStoredOutputBytes / 4 // the last four of the six values are stored
	payload := valuesPayload{StageCount: 1, ValueBytes: size}
	values := func(attempt, from, to int) (parts []api.JobPart) {
		for index := from; index < to; index++ {
			parts = append(parts, api.JobPart{Attempt: attempt, Data: job.JSON(strconv.Quote(payload.value(7, attempt, index)))})
		}
		return parts
	}
	missing := func(n int64) []api.JobPart { return []api.JobPart{{Missing: n * size}} }
	discard := func(n int64) []api.JobPart { return []api.JobPart{{Discard: n * size}} }

	for _, tt := range []struct {
		name  string
		parts []api.JobPart
		good  bool
	}{
		{"complete output", values(1, 0, 6), true},
		{"replaced values", slices.Concat(values(1, 0, 4), discard(1), values(2, 3, 6)), true},
		{"replaced gap", slices.Concat(values(1, 0, 3), missing(2), discard(2), values(2, 3, 6)), true},
		{"marked gap before the stored output", slices.Concat(missing(2), values(1, 2, 6)), true},
		{"marked gap in the stored output", slices.Concat(missing(3), values(1, 3, 6)), false},
		{"unmarked gap", values(1, 2, 6), false},
		{"duplicate", slices.Concat(values(1, 0, 4), values(2, 3, 6)), false},
		{"discard of kept values", slices.Concat(values(1, 0, 4), discard(2), values(2, 3, 6)), false},
		{"discard of more than was received", slices.Concat(values(1, 0, 1), discard(2)), false},
		{"truncated output", values(1, 0, 5), false},
	} {
		v, problem := receivedValues{jobID: 7, payload: payload}, ""
		for _, p := range append(tt.parts, api.JobPart{End: &api.JobEnd{State: job.Completed}}) {
			if problem == "" {
				problem = v.add(&p)
			}
		}
		if (problem == "") != tt.good {
			t.Errorf("%s: got problem %q, want valid = %t", tt.name, problem, tt.good)
		}
	}
}

func TestReadersMustHaveTheSameAttempts(t *testing.T) {
	live := &receivedValues{attempts: []int{1, 1, 2}}
	if !live.matches(&receivedValues{attempts: []int{missingValue, 1, 2}}) {
		t.Error("a reader with a marked gap does not match")
	}
	if live.matches(&receivedValues{attempts: []int{1, 2, 2}}) {
		t.Error("a reader with another attempt's value matches")
	}
}
