package client_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// A name that means another place in a URL is refused before anything is sent.
func TestInvalidNamesAreRejected(t *testing.T) {
	s := newFakeServer(t, respondWith(200, `{}`))
	c := s.client
	for description, do := range map[string]func(context.Context, string) error{
		"a queue, read":     func(ctx context.Context, n string) error { _, err := c.Queue(ctx, n, false); return err },
		"a queue, paused":   func(ctx context.Context, n string) error { return c.PauseQueue(ctx, n, "") },
		"a queue, removed":  c.DeleteQueue,
		"an agent, read":    func(ctx context.Context, n string) error { _, err := c.Agent(ctx, n); return err },
		"a schedule, read":  func(ctx context.Context, n string) error { _, err := c.Schedule(ctx, n); return err },
		"a schedule, run":   func(ctx context.Context, n string) error { _, err := c.RunSchedule(ctx, n, ""); return err },
		"a schedule, ended": func(ctx context.Context, n string) error { return c.DeleteSchedule(ctx, n, client.Precondition{}) },
	} {
		for _, name := range []string{".", "..", "", "a/../b", "a b"} {
			err := do(t.Context(), name)
			e, ok := errors.AsType[*client.Error](err)
			noun, _, _ := strings.Cut(description, ",")
			if !ok || e.Code != client.CodeInvalidName || e.Kind() != job.Invalid || !strings.Contains(e.Detail, "is not the name of "+noun+": it ") {
				t.Errorf("%s, %q: %v", description, name, err)
			}
		}
		if err := do(t.Context(), "a/b:c@d"); err != nil {
			t.Errorf("%s: %v", description, err)
		}
	}
	if n := len(s.requests()); n != 7 {
		t.Errorf("%d requests were sent, want 7", n)
	}
}
