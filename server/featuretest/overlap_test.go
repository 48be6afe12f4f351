package featuretest_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// overlapTest has a schedule "s", whose handler fails after ten seconds and ignores cancellation.
type overlapTest struct {
	t   *testing.T
	sim *simtest.Cluster
	c   *client.Client
	raw rawClient

	mu                    sync.Mutex
	running, peak, starts int
}

const overlapTemplate = `"template":{"type":"sync","max_attempts":1}`

var overlapTargets = map[string]string{
	"job":       overlapTemplate,
	"run":       `"workflow":"plain"`,
	"keyed run": `"workflow":"keyed"`,
}

func runOverlapTest(t *testing.T, name, definition string, test func(*testing.T, *overlapTest)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			n := sim.Start(1)[0]
			o := &overlapTest{t: t, sim: sim, c: sim.Client(), raw: newRawClient(t, sim, n)}
			sim.StartAgent(agent.Config{ID: "a", Slots: 8}, func(a *agent.Agent) { agent.Handle(a, "sync", o.handle) })
			for name, fields := range map[string]string{"plain": "", "keyed": "concurrency: {limit: 5}, "} {
				source := fmt.Appendf(nil, "{workflow: %s, %ssteps: [{job: sync, max_attempts: 1}]}", name, fields)
				succeeds(o.c.Workflows.Put(t.Context(), name, source, client.Precondition{}))(t)
			}
			o.raw.want(http.MethodPut, "/v1/schedules/s", "{"+definition+"}", http.StatusCreated, "")
			test(t, o)
		})
	})
}

func (o *overlapTest) handle(context.Context, *agent.Job[any]) (any, error) {
	o.addRunning(1)
	defer o.addRunning(-1)
	time.Sleep(10 * time.Second)
	return nil, errors.New("broken")
}

func (o *overlapTest) addRunning(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.running += n
	o.starts += max(0, n)
	o.peak = max(o.peak, o.running)
}

// wantPeak lets the work finish, checks the highest concurrency so far, and returns the number of starts.
func (o *overlapTest) wantPeak(peak int) int {
	o.t.Helper()
	time.Sleep(time.Minute)
	o.mu.Lock()
	defer o.mu.Unlock()
	equal(o.t, o.peak, peak)
	return o.starts
}

func (o *overlapTest) runThreeTimes() (jobs, runs []job.ID) {
	for range 3 {
		if started := succeeds(o.c.Schedules.Run(o.t.Context(), "s", ""))(o.t); started.Run != nil {
			runs = append(runs, started.Run.ID)
		} else {
			jobs = append(jobs, started.Job.ID)
		}
	}
	return jobs, runs
}

func TestOverlapPolicyCoversRequestedWork(t *testing.T) {
	t.Parallel()
	for name, target := range overlapTargets {
		runOverlapTest(t, name, `"expressions":"0 12 * * *","overlap":"skip",`+target, func(t *testing.T, o *overlapTest) {
			ctx := t.Context()
			jobs, runs := o.runThreeTimes()
			equal(t, o.wantPeak(1), 3)

			for _, id := range runs {
				succeeds(o.c.Runs.Retry(ctx, id, api.RetryRunRequest{}))(t)
			}
			if len(jobs) > 0 {
				equal(t, succeeds(o.c.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: jobs}))(t).AwaitingTurn, 2)
				succeeds(o.c.Jobs.Retry(ctx, jobs[1]))(t)
				succeeds(o.c.Jobs.Pause(ctx, jobs[2], "", time.Time{}))(t)
				succeeds(o.c.Jobs.Resume(ctx, jobs[2]))(t)
			}
			equal(t, o.wantPeak(1), 6)

			succeeds(o.c.Schedules.Backfill(ctx, "s", api.BackfillRequest{From: time.Now().Add(-72 * time.Hour), To: time.Now()}))(t)
			time.Sleep(time.Second)
			n := o.sim.Leader()
			n.Crash()
			n.Start()
			equal(t, o.wantPeak(1), 9)

			o.runThreeTimes()
			o.raw.want(http.MethodPatch, "/v1/schedules/s", `{"overlap":"allow"}`, http.StatusOK, "")
			equal(t, o.wantPeak(3), 12)

			o.raw.want(http.MethodPatch, "/v1/schedules/s", `{"overlap":"skip"}`, http.StatusOK, "")
			o.runThreeTimes()
			mustSucceed(t, o.c.Schedules.Delete(ctx, "s", client.Precondition{}))
			equal(t, o.wantPeak(3), 13)
		})
	}
}

func TestOverlapPolicySeparatesTicksFromManualRuns(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"skip", "queue_one", "cancel_running"} {
		for name, target := range overlapTargets {
			runOverlapTest(t, policy+" "+name, `"expressions":"@every 7s","overlap":"`+policy+`",`+target, func(t *testing.T, o *overlapTest) {
				time.Sleep(9 * time.Second)
				o.runThreeTimes()
				time.Sleep(time.Minute)
				succeeds(o.c.Schedules.Pause(t.Context(), "s", "", time.Time{}))(t)
				if starts := o.wantPeak(1); starts < 5 {
					t.Errorf("the handler started %d times, want at least 5", starts)
				}
			})
		}
	}
}

func TestExpiryCountsFromTheTurn(t *testing.T) {
	t.Parallel()
	const definition = `"expressions":"@yearly","overlap":"skip","template":{"type":%q,"max_attempts":1,"expires_in":"5s"}`
	runOverlapTest(t, "with an agent", fmt.Sprintf(definition, "sync"), func(t *testing.T, o *overlapTest) {
		o.runThreeTimes()
		equal(t, o.wantPeak(1), 3)
	})
	runOverlapTest(t, "without an agent", fmt.Sprintf(definition, "unhandled"), func(t *testing.T, o *overlapTest) {
		jobs, _ := o.runThreeTimes()
		time.Sleep(time.Minute)
		equal(t, succeeds(o.c.Jobs.Get(t.Context(), jobs[2]))(t).State, job.Expired)
	})
}

func TestOverlapPolicyOverride(t *testing.T) {
	t.Parallel()
	runOverlapTest(t, "promote", `"expressions":"@yearly","overlap":"skip",`+overlapTemplate, func(t *testing.T, o *overlapTest) {
		jobs, _ := o.runThreeTimes()
		o.raw.want(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/explain", jobs[2]), "", http.StatusOK, "overlap policy of schedule s")
		succeeds(o.c.Jobs.Promote(t.Context(), jobs[2]))(t)
		equal(t, o.wantPeak(2), 3)
	})
}

func TestScheduleKeepsRecentRunsWithTheirJobs(t *testing.T) {
	t.Parallel()
	runOverlapTest(t, "until it is deleted", `"expressions":"@yearly","workflow":"plain"`, func(t *testing.T, o *overlapTest) {
		changeSetting(t, o.c, "retention_failed", "1m")
		run := succeeds(o.c.Schedules.Run(t.Context(), "s", ""))(t).Run.ID
		wantStatus := func(status int) {
			time.Sleep(4 * time.Minute)
			o.raw.want(http.MethodGet, fmt.Sprintf("/v1/runs/%d", run), "", status, "")
			o.raw.want(http.MethodGet, fmt.Sprintf("/v1/jobs/%d", run+1), "", status, "")
		}
		wantStatus(http.StatusOK)
		mustSucceed(t, o.c.Schedules.Delete(t.Context(), "s", client.Precondition{}))
		wantStatus(http.StatusNotFound)
	})
}
