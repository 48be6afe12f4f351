package featuretest_test

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// TestGrantedLeaseSurvivesShorterSettingAndRestart checks that shortening the lease setting does
// not shorten a lease that was already granted. An agent that has not received the new setting
// still relies on its old lease. The nodes must honor that lease even after all of them have
// restarted.
func TestGrantedLeaseSurvivesShorterSettingAndRestart(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(3)
		c := sim.Client()
		x := newExclusiveJob(t)
		first := sim.StartAgent(agent.Config{ID: "first"}, x.register)
		id := x.start(c, 0)
		settle()
		sim.Net.Isolate(first.IP())
		changeSetting(t, c, "lease", "2s")
		crashAllFor(t, nodes, 0)
		sim.StartAgent(agent.Config{ID: "second"}, x.register)
		x.expectAttempts(c, id, 2)
	})
}

// exclusiveJob is a job whose first attempt runs until it is released or stopped. It fails the test if two
// attempts overlap.
type exclusiveJob struct {
	t       *testing.T
	running atomic.Int32
	started chan struct{}
	release chan struct{}
}

func newExclusiveJob(t *testing.T) *exclusiveJob {
	return &exclusiveJob{t: t, started: make(chan struct{}), release: make(chan struct{})}
}

func (x *exclusiveJob) register(a *agent.Agent) {
	agent.Handle(a, "exec", func(ctx context.Context, j *agent.Job[any]) (any, error) {
		defer x.running.Add(-1)
		if x.running.Add(1) > 1 {
			x.t.Error("two agents executed the job at the same time")
		}
		if j.Attempt == 1 {
			close(x.started)
			select {
			case <-ctx.Done():
			case <-x.release:
			}
		}
		return nil, ctx.Err()
	})
}

var commandPayload = map[string]any{"argv": []string{"export"}}

func (x *exclusiveJob) start(c *client.Client, lease time.Duration) job.ID {
	id := succeeds(c.Submit(x.t.Context(), api.Submission{Type: "exec", Payload: commandPayload, Lease: lease, MaxAttempts: 2}))(x.t).ID
	receive(x.t, x.started)
	return id
}

func (x *exclusiveJob) expectAttempts(c *client.Client, id job.ID, want int) *job.Job {
	x.t.Helper()
	j := succeeds(c.Wait(x.t.Context(), id))(x.t)
	if j.State != job.Completed || len(j.Attempts) != want {
		x.t.Fatalf("got state %s with the attempts %+v, want completed after %d attempts", j.State, j.Attempts, want)
	}
	return j
}

func crashAllFor(t *testing.T, nodes []*simtest.Node, outage time.Duration) {
	t.Helper()
	for _, n := range nodes {
		n.Crash()
	}
	time.Sleep(outage)
	for _, n := range nodes {
		mustSucceed(t, n.Launch())
	}
}

func TestLongJobSurvivesOutageOfAllNodes(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(testenv.NormalOrLong(1, 3))
		x := newExclusiveJob(t)
		sim.StartAgent(agent.Config{}, x.register)
		id := x.start(sim.Client(), 0)
		time.Sleep(testenv.NormalOrLong(5*time.Minute, 10*time.Minute))
		crashAllFor(t, nodes, 2*time.Minute)
		time.Sleep(30 * time.Second)
		close(x.release)
		x.expectAttempts(sim.Client(), id, 1)
	})
}

func TestScheduledCommandStartsWithItsInterval(t *testing.T) {
	t.Parallel()
	for expression, want := range map[string]int{"0 3 * * *": 1, "@every 30s": 2} {
		simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
			node := sim.StartStandalone()
			x := newExclusiveJob(t)
			sim.StartAgent(agent.Config{}, x.register)
			c := sim.Client()
			d := api.ScheduleDefinition{Expressions: []string{expression}, Template: api.ScheduleTemplate{Type: "exec", Payload: commandPayload, MaxAttempts: 2}}
			d.Overlap = job.OverlapSkip
			succeeds(c.Schedules.Put(t.Context(), "backup", d, client.Precondition{}))(t)
			id := succeeds(c.Schedules.Run(t.Context(), "backup", ""))(t).Job.ID
			succeeds(c.Schedules.Pause(t.Context(), "backup", "", time.Time{}))(t)
			receive(t, x.started)
			crashAllFor(t, []*simtest.Node{node}, time.Minute)
			close(x.release)
			x.expectAttempts(sim.Client(), id, want)
		})
	}
}

func TestRecoveryFromCrashedAgentWaitsForAttemptLease(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		ran, lease, minWait, maxWait time.Duration
		successor                    string
	}{
		"short job":       {ran: 20 * time.Second, maxWait: 17 * time.Second},
		"long job":        {ran: 80 * time.Second, minWait: 50 * time.Second, maxWait: 80 * time.Second},
		"explicit lease":  {ran: 80 * time.Second, lease: 20 * time.Second, maxWait: 22 * time.Second},
		"restarted agent": {ran: 80 * time.Second, successor: "first", maxWait: 3 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				sim.StartStandalone()
				x := newExclusiveJob(t)
				first := sim.StartAgent(agent.Config{ID: "first"}, x.register)
				id := x.start(sim.Client(), c.lease)
				time.Sleep(c.ran)
				first.Crash()
				crashedAt := time.Now()
				settle()
				wantParts(t, fmt.Sprint(succeeds(sim.Client().Jobs.Explain(t.Context(), id))(t)), "agent first is disconnected", "expires in")
				sim.StartAgent(agent.Config{ID: cmp.Or(c.successor, "second")}, x.register)
				lost := x.expectAttempts(sim.Client(), id, 2).Attempts[0]
				if wait := lost.FinishedAt.Time().Sub(crashedAt); wait < c.minWait || wait > c.maxWait {
					t.Errorf("the attempt was lost after %s, want %s to %s", wait, c.minWait, c.maxWait)
				}
			})
		})
	}
}

// TestGrownLeasesNeverOverlap isolates an agent at a random point in the growth of a lease, and replaces the leader
// shortly before or after that.
func TestGrownLeasesNeverOverlap(t *testing.T) {
	t.Parallel()
	for seed := range testenv.NormalOrLong[uint64](testenv.ShortOrNormal[uint64](1, 4), 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				random := rand.New(rand.NewPCG(seed, 0))
				pause := func(limit time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(limit)))) }
				sim.Start(3)
				x := newExclusiveJob(t)
				first := sim.StartAgent(agent.Config{ID: "first"}, x.register)
				id := x.start(sim.Client(), 0)
				sim.StartAgent(agent.Config{ID: "second"}, x.register)
				time.Sleep(30 * time.Second)
				pause(45 * time.Second)
				faults := []func(){func() { sim.Net.Isolate(first.IP()) }, func() { sim.Leader().Crash() }}
				random.Shuffle(len(faults), reflect.Swapper(faults))
				faults[0]()
				pause(6 * time.Second)
				faults[1]()
				x.expectAttempts(sim.Client(), id, 2)
			})
		})
	}
}

func TestJobShowsHandlerThatKeptRunning(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		node := sim.StartStandalone()
		started := make(chan struct{})
		sim.StartAgent(agent.Config{}, func(a *agent.Agent) {
			agent.Handle(a, "stubborn", func(ctx context.Context, j *agent.Job[any]) (any, error) {
				if j.Attempt == 1 {
					close(started)
					time.Sleep(20 * time.Second)
				}
				return nil, ctx.Err()
			})
		})
		id := succeeds(sim.Client().Submit(t.Context(), api.Submission{Type: "stubborn"}))(t).ID
		receive(t, started)
		crashAllFor(t, []*simtest.Node{node}, 30*time.Second)
		j := succeeds(sim.Client().Wait(t.Context(), id))(t)
		if len(j.Attempts) != 2 || !j.Attempts[0].KeptRunning || j.Attempts[1].KeptRunning {
			t.Errorf("got the attempts %+v, want two, of which the first kept running", j.Attempts)
		}
	})
}
