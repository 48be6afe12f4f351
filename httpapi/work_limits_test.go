package httpapi

import (
	"errors"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/cron"
)

func TestPlannedTimesSearchIsBounded(t *testing.T) {
	t.Parallel()
	rule, err := cron.New(cron.Config{Expressions: []string{"* * * * *"}})
	if err != nil {
		t.Fatal(err)
	}
	if list, err := nextTicks(rule, "s", &job.ScheduleSpec{}, time.Now(), 1, 0); err != nil || len(list) != 1 {
		t.Errorf("the first planned time: got %v, %v", list, err)
	}
	_, err = nextTicks(rule, "s", &job.ScheduleSpec{}, time.Now(), 2, 0)
	if f, ok := errors.AsType[*httpError](err); !ok || f.cause.Code != "range_too_expensive" {
		t.Errorf("got %v, want range_too_expensive", err)
	}
}

func TestDroppedErrorsGetNoSuggestion(t *testing.T) {
	t.Parallel()
	for reported, want := range map[int]string{maxFieldErrors - 1: `; did you mean "queue"?`, maxFieldErrors: ""} {
		if got := spellingHint(make([]job.FieldError, reported), "qeue", []string{"queue"}); got != want {
			t.Errorf("after %d errors: got %q, want %q", reported, got, want)
		}
	}
}
