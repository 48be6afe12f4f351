package tasktest_test

import (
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
