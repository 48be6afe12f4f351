package featuretest_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// Each change goes through another node, so all of them start from the same revision.
func TestConcurrentPatchesAllTakeEffect(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(3)
		ctx, leader := t.Context(), sim.Leader()
		limits := []client.LimitChange{{Concurrency: new(7)}, {Weight: new(3)}}
		states := []string{"completed", "failed"}
		quotas := []string{job.QuotaAgents, job.QuotaStreams}

		var wg sync.WaitGroup
		for i, node := range leader.Others() {
			wg.Go(func() {
				_, limitErr := node.Client.Limits.Patch(ctx, "api", limits[i])
				_, retentionErr := node.Client.Queues.PatchRetention(ctx, "mail", map[string]*job.Duration{states[i]: new(job.Hour)})
				_, quotaErr := node.Client.Namespaces.PatchQuotas(ctx, "default", map[string]int64{quotas[i]: 9})
				if limitErr != nil || retentionErr != nil || quotaErr != nil {
					t.Error(limitErr, retentionErr, quotaErr)
				}
			})
		}
		wg.Wait()

		if limit := succeeds(leader.Client.Limits.Get(ctx, "api"))(t); limit.Concurrency != 7 || limit.Weight != 3 {
			t.Errorf("the limit is %s", limit.Summary())
		}
		if got := succeeds(leader.Client.Queues.Get(ctx, "mail", false))(t).Retention; got.Completed == 0 || got.Failed == 0 {
			t.Errorf("the retention is %+v", got)
		}
		if got := succeeds(leader.Client.Namespaces.Quotas(ctx, "default"))(t); got.Agents != 9 || got.Streams != 9 {
			t.Errorf("the quotas are %+v", got.QuotaLimits)
		}
	})
}

func TestShortPauseDoesNotLiftLongerOne(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(1)
		ctx, c := t.Context(), sim.Leader().Client
		id := succeeds(c.Submit(ctx, api.Submission{Type: "report"}))(t).ID
		start := time.Now()
		for _, until := range []time.Time{start.Add(time.Second), start.Add(time.Hour), start.Add(2 * time.Second)} {
			succeeds(c.Limits.Pause(ctx, "timed", "", until))(t)
		}
		for _, until := range []time.Time{{}, start.Add(time.Second)} {
			succeeds(c.Limits.Pause(ctx, "indefinite", "", until))(t)
			succeeds(c.Jobs.Pause(ctx, id, "", until))(t)
		}
		time.Sleep(time.Minute)

		if pause := succeeds(c.Limits.Get(ctx, "timed"))(t).Paused; pause == nil || pause.Until != job.TimeOf(start.Add(time.Hour)) {
			t.Errorf("the timed pause is %+v, want the one that lasts an hour", pause)
		}
		if succeeds(c.Limits.Get(ctx, "indefinite"))(t).Paused == nil || succeeds(c.Jobs.Get(ctx, id))(t).Paused == nil {
			t.Error("an indefinite pause has ended")
		}
	})
}

func TestInvokeDoesNotParseAnAgentAsASelector(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		sim.Start(1)
		_, err := client.Invoke[any](t.Context(), sim.Leader().Client, "echo", nil, client.CallOptions{Agent: "web-*"})
		if err == nil || !strings.Contains(err.Error(), "is not an agent ID") {
			t.Errorf("got %v, want an error about the ID", err)
		}
	})
}
