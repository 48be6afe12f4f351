package scheduleapi

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/cron"
)

func TestBackfillSearchIsBounded(t *testing.T) {
	t.Parallel()
	// Build a rule that is slow to search. Its first expression matches every second. The other 19
	// expressions match only in minutes 0, 20 and 40, and those minutes are excluded in every hour.
	// Those 19 expressions therefore never produce a tick.
	cfg := cron.Config{Expressions: []string{"* * * * * *"}, Zone: "Europe/Berlin"}
	for i := range 19 {
		cfg.Expressions = append(cfg.Expressions, fmt.Sprintf("%d */20 * * * *", i))
	}
	for m := 0; m < 24*60; m += 20 {
		cfg.Exclude = append(cfg.Exclude, fmt.Sprintf("* %02d:%02d-%02[1]d:%02[3]d", m/60, m%60, m%60+1))
	}
	rule, err := cron.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	from := job.TimeOf(time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC))
	to := job.TimeOf(time.Date(2026, 12, 1, 0, 0, 0, 0, time.UTC))
	for timeout, want := range map[time.Duration]string{time.Minute: "more than 100000 planned times", 0: "takes longer than"} {
		_, err := ticksBetween(t.Context(), rule, from, to, job.MaxBackfillJobs, timeout)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("timeout %s: got %v, want %q", timeout, err, want)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := ticksBetween(ctx, rule, from, to, job.MaxBackfillJobs, time.Minute); !errors.Is(err, context.Canceled) {
		t.Errorf("with a cancelled context: got error %v, want context.Canceled", err)
	}
}

func TestNextTicksSearchIsBounded(t *testing.T) {
	t.Parallel()
	rule, err := cron.New(cron.Config{Expressions: []string{"* * * * *"}})
	if err != nil {
		t.Fatal(err)
	}
	if list, err := nextTicks(rule, "s", &model.ScheduleSpec{}, time.Now(), 1, 0); err != nil || len(list) != 1 {
		t.Errorf("first planned time: got %v, %v; want one time and no error", list, err)
	}
	_, err = nextTicks(rule, "s", &model.ScheduleSpec{}, time.Now(), 2, 0)
	if e, ok := errors.AsType[*rest.HTTPError](err); !ok || e.Cause.Code != "range_too_expensive" {
		t.Errorf("got %v, want range_too_expensive", err)
	}
}

func TestDialectCheckSparesStoredExpressions(t *testing.T) {
	spec := model.ScheduleSpec{Expressions: []string{"0 0 9 ? * 2"}}
	if err := checkDialect(&spec, &model.Schedule{ScheduleSpec: spec}); err != nil {
		t.Errorf("a stored expression was rejected: %v", err)
	}
	if checkDialect(&spec, &model.Schedule{}) == nil {
		t.Error("a new expression was accepted")
	}
}
