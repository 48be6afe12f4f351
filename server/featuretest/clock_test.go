package featuretest_test

import (
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

const untilClockAccepted = wallclock.SettleTime + 25*time.Second

// clockTest has a leader with an adjustable system clock, and a schedule that fires every two seconds.
type clockTest struct {
	t      *testing.T
	node   *simtest.Node
	raw    rawClient
	offset atomic.Int64
}

func newClockTest(t *testing.T, sim *simtest.Cluster, size int, offsetAtStart time.Duration) *clockTest {
	t.Helper()
	c := &clockTest{t: t, node: sim.Start(size, withToken)[0]}
	c.node.Stop()
	c.node.Overrides.ClockOffset = func() time.Duration { return time.Duration(c.offset.Load()) }
	c.shift(offsetAtStart, 0)
	c.node.Start()
	sim.AwaitVoters(sim.Nodes...)
	succeeds(c.node.Client.Cluster.TransferLeadership(t.Context(), c.node.ID()))(t)
	c.raw = newRawClient(t, sim, c.node).as(tokenA)
	c.raw.want("PUT", "/v1/schedules/s", `{"expressions":["@every 2s"],"overlap":"allow","template":{"type":"tick"}}`, http.StatusCreated, "")
	return c
}

func (c *clockTest) shift(by, lasting time.Duration) {
	c.offset.Store(int64(by))
	time.Sleep(lasting)
}

func (c *clockTest) newToken(lifetime job.Duration) rawClient {
	createToken(c.t, c.node.Client, "app", job.RoleBinding{Role: "viewer", Namespace: job.DefaultNamespace})
	return c.raw.as(succeeds(c.node.Client.Tokens.Create(c.t.Context(), api.TokenRequest{Identity: "app", ExpiresIn: lifetime}))(c.t).Secret)
}

func (c *clockTest) ticks(f client.Filter) (planned []job.Time) {
	f.Types = []string{"tick"}
	for j, err := range c.node.Client.Jobs.List(c.t.Context(), client.ListOptions{Filter: f}) {
		mustSucceed(c.t, err)
		planned = append(planned, j.Tick)
	}
	return planned
}

// checkPresent checks that ticks, timestamps and token lifetimes follow the true time.
func (c *clockTest) checkPresent() {
	c.t.Helper()
	start, short := time.Now(), c.newToken(2*job.Second)
	time.Sleep(11 * time.Second)
	short.want("GET", "/v1/jobs", "", http.StatusUnauthorized, "token_expired")
	if n := len(c.ticks(client.Filter{CreatedAfter: start, CreatedBefore: time.Now()})); n != 5 && n != 6 {
		c.t.Errorf("%d ticks fired in 11 seconds, want 5 or 6", n)
	}
}

func TestClockErrorHasNoEffect(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		nodes                int
		atStart, by, lasting time.Duration
	}{
		"briefly ahead":          {1, 0, time.Hour, 12 * time.Second},
		"briefly behind":         {1, 0, -time.Hour, 12 * time.Second},
		"outvoted":               {3, 0, time.Hour, 2 * wallclock.SettleTime},
		"outvoted since startup": {3, time.Hour, time.Hour, 12 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				c := newClockTest(t, sim, tt.nodes, tt.atStart)
				valid := c.newToken(30 * job.Minute)
				c.shift(tt.by, tt.lasting)
				c.raw.want("GET", "/v1/health", "", http.StatusOK, "clock_skew/"+c.node.ID())
				c.checkPresent()
				c.shift(0, 0)
				c.checkPresent()
				valid.want("GET", "/v1/jobs", "", http.StatusOK, "")
			})
		})
	}
}

func TestRecoveryFromLastingClockError(t *testing.T) {
	t.Parallel()
	for _, by := range []time.Duration{100 * time.Second, 1000 * time.Hour, -1000 * time.Hour} {
		t.Run(by.String(), func(t *testing.T) {
			t.Parallel()
			simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
				c := newClockTest(t, sim, 1, 0)
				c.shift(by, untilClockAccepted)
				if by < 0 {
					c.raw.want("GET", "/v1/health", "", http.StatusOK, "will not fire until")
				}
				c.shift(0, untilClockAccepted)
				if by > 0 {
					c.raw.want("GET", "/v1/health", "", http.StatusOK, "was set back")
				}
				c.checkPresent()

				time.Sleep(2 * time.Minute) // passes the ticks that fired early after the smallest jump
				ticks := slices.Sorted(slices.Values(c.ticks(client.Filter{})))
				equal(t, len(ticks), len(slices.Compact(ticks)))
				c.checkPresent()
			})
		})
	}
}

func TestScheduleAfterRepeatedClockErrors(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c := newClockTest(t, sim, 1, 0)
		cancelLatest := func() job.ID {
			id := must(c.node.Client.Schedules.Get(t.Context(), "s")).LastJob
			return must(c.node.Client.Jobs.Cancel(t.Context(), id, "")).ID
		}
		for _, by := range []time.Duration{100 * time.Second, 1000 * time.Hour} {
			c.shift(by, untilClockAccepted)
			cancelLatest()
			c.shift(0, untilClockAccepted)
		}
		c.checkPresent()
		latest := cancelLatest()
		equal(t, must(c.node.Client.Schedules.Get(t.Context(), "s")).Outcomes.Recent[0].Job, latest)
	})
}
