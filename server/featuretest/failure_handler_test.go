package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

var (
	encodeFailedTask = task.Definition[string, any]{Type: "encode.failed"}
	encodeTask       = task.Definition[string, any]{Type: "encode", MaxAttempts: 1}.WithFailureHandler(encodeFailedTask)
)

// startEncodeAgent serves encodeTask, which always fails or hangs, and its failure handler, which returns what it received.
func startEncodeAgent(sim *simtest.Cluster) {
	sim.StartAgent(agent.Config{Slots: 20}, func(a *agent.Agent) {
		agent.Handle(a, encodeTask.Type, func(ctx context.Context, j *agent.Job[string]) (any, error) {
			if j.Args == "hang" {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return nil, errors.New("broken")
		})
		agent.Handle(a, encodeFailedTask.Type, func(_ context.Context, j *agent.Job[string]) (string, error) {
			if j.Args == "twice" {
				return "", agent.Permanent(errors.New("broken too"))
			}
			text := fmt.Sprint(j.Args, " ", j.Metadata["row"], " ", j.FailureOf.State)
			if e := j.FailureOf.Error; e != nil {
				text += " " + e.Kind + ": " + e.Message
			}
			return text, nil
		})
	})
}

// failureHandlers returns all failure handlers by the ID of the failed job.
func failureHandlers(t *testing.T, c *client.Client) map[job.ID][]*job.Job {
	t.Helper()
	handlers := map[job.ID][]*job.Job{}
	for j, err := range c.Jobs.List(t.Context(), client.ListOptions{}) {
		mustSucceed(t, err)
		if j.FailureOf != nil {
			handlers[j.FailureOf.ID] = append(handlers[j.FailureOf.ID], j)
		}
	}
	return handlers
}

func TestFailureHandlerRunsForEachKindOfFailure(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(1)
		startEncodeAgent(sim)
		ctx, c := t.Context(), sim.Client()
		submit := func(payload string, change func(*api.Submission)) job.ID {
			s := encodeTask.Submission(payload)
			s.Metadata = map[string]string{"row": "7"}
			change(&s)
			j, err := c.Submit(ctx, s)
			mustSucceed(t, err)
			return j.ID
		}
		define := func(name, body string) {
			_, err := c.Types.PutBody(ctx, name, job.JSON(body), client.Precondition{})
			mustSucceed(t, err)
		}
		define("encode.failed", `{"schema":{"type":"string"},"defaults":{"queue":"default","on_failure":"encode.failed","fairness_key_from":"payload"}}`)
		define("orphan", `{"defaults":{"on_failure":"encode.failed"}}`)

		failed := submit("a", func(s *api.Submission) { s.Tags = []string{"own"} })
		dependsOnFailed := func(s *api.Submission) { s.DependsOn = &job.DependsOn{Jobs: []job.ID{failed}} }
		want := map[job.ID]string{
			failed: `"a 7 failed error: broken`,
			submit("hang", func(s *api.Submission) { s.Timeout = time.Second }): `"hang 7 timed_out timeout: `,
			submit("b", dependsOnFailed):                                        `"b 7 failed dependency: `,
			submit("c", func(s *api.Submission) {
				*s = api.Submission{Type: "orphan", Queue: "unserved", Payload: "c", ExpiresIn: time.Second}
			}): `"c  expired"`,
		}
		time.Sleep(time.Minute)
		want[submit("born failed", dependsOnFailed)] = `"born failed 7 failed dependency: `
		twice := submit("twice", func(*api.Submission) {})
		invalid := submit("", func(s *api.Submission) { *s = api.Submission{Type: "orphan", Payload: 1, ExpiresIn: time.Second} })
		cancelled := submit("d", func(s *api.Submission) { s.Delay = time.Hour })
		_, err := c.Jobs.Cancel(ctx, cancelled, "")
		mustSucceed(t, err)
		time.Sleep(time.Minute)

		handlers := failureHandlers(t, c)
		if len(handlers) != len(want)+2 || len(handlers[twice]) != 1 || len(handlers[invalid]) != 1 {
			t.Fatalf("got the handlers %v; want none for a cancellation or for a handler", handlers)
		}
		for id, prefix := range want {
			j, err := c.Jobs.Get(ctx, id)
			mustSucceed(t, err)
			h, err := c.Jobs.Get(ctx, j.FailureHandler)
			mustSucceed(t, err)
			isWorded := !strings.ContainsRune(string(h.Result), '\uFFFD')
			if len(handlers[id]) != 1 || !strings.HasPrefix(string(h.Result), prefix) || !isWorded || h.FairnessKey == "" || h.Tags != nil {
				t.Errorf("job %d has %d handlers, with the result %s and the spec %+v; want one with %s", id, len(handlers[id]), h.Result, h.Spec, prefix)
			}
		}

		rejected := handlers[invalid][0]
		_, err = c.Jobs.Retry(ctx, rejected.ID)
		if rejected.State != job.Failed || len(rejected.Attempts) > 0 || err == nil || !strings.Contains(err.Error(), "rejected as the failure handler") {
			t.Errorf("got a rejected handler in the state %s, whose retry returned %v", rejected.State, err)
		}
	})
}

func TestFailureHandlerInheritsOptionsUnlessItsTypeSetsThem(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(1)
		ctx, c := t.Context(), sim.Client()

		for name, want := range map[string]struct {
			defaults           string
			attempts, priority int
		}{
			"undefined": {"", 25, 7},
			"retry":     {`{"retry":{"initial":"2s"}}`, 25, 7},
			"own":       {`{"max_attempts":5,"priority":2}`, 5, 2},
		} {
			if want.defaults != "" {
				succeeds(c.Types.PutBody(ctx, name, job.JSON(`{"defaults":`+want.defaults+`}`), client.Precondition{}))(t)
			}
			failed := succeeds(c.Submit(ctx, api.Submission{
				Type:          "unserved",
				Priority:      new(7),
				CorrelationID: name,
				MaxAttempts:   2,
				ExpiresIn:     time.Second,
				OnFailure:     name,
			}))(t)
			time.Sleep(time.Minute)

			h := failureHandlers(t, c)[failed.ID][0]
			if h.MaxAttempts != want.attempts || h.Priority != want.priority || h.CorrelationID != name {
				t.Errorf("%s: got the handler %+v, want %+v and the correlation ID", name, h.Spec, want)
			}
			if id := succeeds(c.Jobs.Find(ctx, name, client.FindOptions{}))(t); id != failed.ID {
				t.Errorf("%s: found job %d, want the failed job %d", name, id, failed.ID)
			}
		}
	})
}

func TestFailureHandlerIsCreatedOnceAcrossFailovers(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		startEncodeAgent(sim)
		ctx, c := t.Context(), sim.Client()

		const rounds = 3
		var ids []job.ID
		for range rounds {
			jobs, err := encodeTask.EnqueueMany(ctx, c, make([]string, 30))
			mustSucceed(t, err)
			for _, h := range jobs {
				ids = append(ids, h.ID)
			}
			_, err = c.Wait(ctx, jobs[0].ID)
			mustSucceed(t, err)
			crashAndRestartLeader(sim)
		}
		awaitFailure := func(id job.ID) { equal(t, succeeds(c.Wait(ctx, id))(t).State, job.Failed) }
		for _, id := range ids {
			awaitFailure(id)
		}
		_, err := c.Jobs.Retry(ctx, ids[0])
		mustSucceed(t, err)
		awaitFailure(ids[0])
		time.Sleep(testenv.NormalOrLong(30*time.Second, 10*time.Minute)) // time for a second handler to appear

		handlers := failureHandlers(t, c)
		for _, id := range ids {
			want := 1
			if id == ids[0] {
				want = 2
			}
			if got := handlers[id]; len(got) != want || got[0].State != job.Completed {
				t.Errorf("job %d has the handlers %+v, want %d completed", id, got, want)
			}
		}
	})
}
