package featuretest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/sdk/go/task"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestFindSkipsChildrenAndSurvivesLeaderCrash(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		c, ctx := sim.Client(), t.Context()
		split := task.Definition[int, int]{Type: "split"}
		sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
			agent.Handle(a, split, func(ctx context.Context, j *agent.Job[int]) (int, error) {
				if j.Args == 0 {
					return 0, nil
				}
				if _, err := agent.Detach(ctx, "later", split.With(0)); err != nil {
					return 0, err
				}
				parts, err := agent.Map(ctx, "parts", split.Each(make([]int, j.Args)))
				return len(parts), err
			})
		})

		const children = 120 // more than a page
		succeeds(split.Enqueue(ctx, c, 0, task.CorrelationID("video-7")))(t)
		newest := succeeds(split.Enqueue(ctx, c, children, task.CorrelationID("video-7")))(t)
		succeeds(newest.Result(ctx))(t)
		other := succeeds(c.Submit(ctx, api.Submission{Type: "other", CorrelationID: "video-7"}))(t)
		sim.Leader().Crash()

		found := succeeds(split.Find(ctx, c, "video-7"))(t)
		if parts := succeeds(found.Result(ctx))(t); found.ID != newest.ID || parts != children {
			t.Errorf("found job %d with result %d, want job %d with %d", found.ID, parts, newest.ID, children)
		}
		if id := succeeds(c.Jobs.Find(ctx, "video-7", client.FindOptions{}))(t); id != other.ID {
			t.Errorf("found job %d among all types, want %d", id, other.ID)
		}
		if _, err := split.Find(ctx, c, "video-7", task.InQueue("gpu")); !errors.Is(err, job.ErrJobNotFound) {
			t.Errorf("Find in another queue = %v, want ErrJobNotFound", err)
		}
		if _, err := split.Find(ctx, c, ""); err == nil || errors.Is(err, job.ErrJobNotFound) {
			t.Errorf("Find with an empty ID = %v, want a validation error", err)
		}
	})
}

func TestNarrowedRoleFindsOnlyJobsThatItCovers(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		admin, ctx := sim.StartStandalone(withToken).Client, t.Context()
		own := succeeds(admin.Submit(ctx, api.Submission{Type: "mail.send", Queue: "mail-eu", CorrelationID: "order-7"}))(t)
		hidden := api.Submission{Type: "charge", Queue: "billing", CorrelationID: "order-7"}
		succeeds(admin.Submit(ctx, hidden))(t)
		clientWith := func(identity string, role job.RoleBinding) *client.Client {
			role.Namespace = "default"
			return sim.NewClient(client.Config{Token: createToken(t, admin, identity, role).Secret})
		}

		for name, role := range map[string]job.RoleBinding{
			"by-queue": {Role: "submitter", Queues: []string{"mail*"}},
			"by-type":  {Role: "submitter", Types: []string{"mail.*"}},
		} {
			c := clientWith(name, role)
			if id, err := c.Jobs.Find(ctx, "order-7", client.FindOptions{Type: "mail.send", Queue: "mail-eu"}); err != nil || id != own.ID {
				t.Errorf("%s: Find = %d, %v, want %d", name, id, err, own.ID)
			}

			// A search that skipped hidden jobs would still reveal them through its cursor.
			_, err := c.Jobs.Find(ctx, "order-7", client.FindOptions{})
			if e, ok := errors.AsType[*client.Error](err); !ok || e.Kind() != job.Forbidden {
				t.Errorf("%s: Find among all jobs = %v, want a denial", name, err)
			}
		}
	})
}
