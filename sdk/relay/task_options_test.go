package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// TestMessagesTakeTaskOptions delays every job, so that no hand-back can supply an option.
func TestMessagesTakeTaskOptions(t *testing.T) {
	cases := map[string]struct {
		options api.Submission
		holds   func(*job.Job) bool
	}{
		"routed": {
			api.Submission{Queue: "intl", Priority: new(9), MaxAttempts: 7},
			func(j *job.Job) bool { return j.Queue == "intl" && j.Priority == 9 && j.MaxAttempts == 7 },
		},
		"ordered": {
			api.Submission{OrderingKeyFrom: "payload.user"},
			func(j *job.Job) bool { return j.OrderingKey == "ada" },
		},
		"unique": {
			api.Submission{Unique: new(api.UniquePolicy)},
			func(j *job.Job) bool { return j.Unique != nil },
		},
		"debounced": {
			api.Submission{Debounce: &api.DebouncePolicy{Wait: time.Hour}},
			func(j *job.Job) bool { return j.Debounce == nil && strings.Contains(j.Warning, "declares debounce") },
		},
		"collected": {
			api.Submission{Collect: &api.CollectPolicy{Wait: time.Hour}},
			func(j *job.Job) bool { return j.Collect == nil && strings.Contains(j.Warning, "declares collect") },
		},
	}

	forEachBroker(t, func(t *testing.T, b *broker) {
		c := startCluster(t, 1)
		a, err := agent.New(agent.Config{Addrs: c.Addrs(), IgnoreEnvironment: true, Log: slog.New(slog.DiscardHandler)})
		check(t, err)
		var messages []string
		want := map[string]int{}
		for name, tc := range cases {
			tc.options.Type = name
			definition := task.Definition[any, any](tc.options)
			if definition.Collect != nil {
				agent.HandleCollected(a, definition, func(context.Context, *agent.Job[[]any]) (any, error) { return 0, nil })
			} else {
				agent.Handle(a, definition, func(context.Context, *agent.Job[any]) (any, error) { return 0, nil })
			}
			messages = append(messages, fmt.Sprintf(`{"type":%q,"correlation_id":%[1]q,"payload":{"user":"ada"},"delay":"1h"}`, name))
			want[name] = 1
		}
		go a.Run(t.Context())
		defer a.Close()
		waitFor(t, "the declarations", func() bool {
			_, err := c.Types.Get(t.Context(), "unique")
			return err == nil
		})

		b.publish(true, messages...)
		startRelay(t, os.Args[0], b, c.Addrs()[0])
		c.waitForJobs(t, want)
		for j, err := range c.Jobs.List(t.Context(), client.ListOptions{}) {
			check(t, err)
			if !cases[j.Type].holds(j) {
				t.Errorf("%s: got the spec %+v and the warning %q", j.Type, j.Spec, j.Warning)
			}
		}
	})
}
