package tasktest_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/sdk/go/task/tasktest"
)

func TestJobMayReplaceButNotRemoveDeclaredOption(t *testing.T) {
	t.Parallel()
	rec := tasktest.NewRecorder(t)
	mail := task.Definition[int, any]{Type: "mail", Timeout: time.Second, ExpiresIn: time.Hour}
	if _, err := mail.Enqueue(t.Context(), rec.Client, 1, task.Timeout(0)); err == nil || !strings.Contains(err.Error(), "cannot remove the option Timeout") {
		t.Errorf("got %v, want an error that names the option", err)
	}

	expireAt := func(s *api.Submission) { s.ExpiresIn, s.ExpiresAt = 0, time.Now().Add(time.Minute) }
	if _, err := mail.Enqueue(t.Context(), rec.Client, 1, task.Timeout(time.Hour), task.MaxAttempts(0), expireAt); err != nil {
		t.Error(err)
	}
}

func TestListedOptionIsTurnedOff(t *testing.T) {
	t.Parallel()
	sync := task.Definition[int, any]{Type: "sync", Unique: &api.UniquePolicy{}, OrderingKeyFrom: "payload", Delay: time.Hour}

	s := sync.Submission(1, func(s *api.Submission) { s.Without = []string{"unique", "ordering_key", "delay"} })
	if s.Unique != nil || s.OrderingKeyFrom != "" || s.Delay != 0 || len(s.Without) != 3 {
		t.Errorf("got %+v, want a submission without the three options", s)
	}

	s = sync.Submission(1, task.Without("unique", "delay"), task.Delay(time.Minute))
	if s.Unique != nil || s.OrderingKeyFrom == "" || s.Delay != time.Minute {
		t.Errorf("got %+v, want the task's ordering key and the job's own delay", s)
	}

	sync.Without = []string{"unique"}
	if sync.Submission(1).Unique != nil || sync.Each([]int{1})[0].Options.Unique != nil {
		t.Error("a copy of the task has the option that it lists")
	}
}

func TestScheduleOptionRemovesDeclaredOption(t *testing.T) {
	t.Parallel()
	rec := tasktest.NewRecorder(t)
	sync := task.Definition[int, any]{Type: "sync", Unique: &api.UniquePolicy{}, Delay: time.Hour}
	immediately := func(s *api.ScheduleDefinition) { s.Template.Delay = 0 }
	if err := sync.Schedule(t.Context(), rec.Client, "nightly", "@daily", 1, immediately); err != nil {
		t.Fatal(err)
	}

	if got := tasktest.Scheduled(rec, sync)[0].Options.Template.Without; !slices.Equal(got, []string{"delay"}) {
		t.Errorf("the template is without %q, want the delay", got)
	}
}
