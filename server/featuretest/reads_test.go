package featuretest_test

import (
	"context"
	"fmt"
	"iter"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// clientPreferring returns a client that has every address and tries n first.
func clientPreferring(c *simtest.Cluster, n *simtest.Node) *client.Client {
	return c.NewClient(client.Config{Addr: n.URL(), Addrs: c.URLs()})
}

func TestReadsIncludeEarlierWrites(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		c.Start(3)
		ctx, submitted := t.Context(), 0
		submit := func(n *simtest.Node) {
			must(n.Client.Submit(ctx, api.Submission{Type: "x"}))
			submitted++
		}
		check := func(where string, cl *client.Client) {
			if got := count(cl.Jobs.List(ctx, client.ListOptions{})); got != submitted {
				t.Errorf("%s: listed %d jobs, want %d", where, got, submitted)
			}
		}
		for _, n := range c.Nodes {
			submit(c.Leader())
			check("healthy node", n.Client)
		}

		deposed := c.Leader()
		deposed.Isolate()
		submit(c.Leader(deposed.Others()...))
		check("deposed leader", clientPreferring(c, deposed))

		deposed.Stop()
		c.Net.Heal()
		submit(c.Leader())
		c.Leader().Crash()
		mustSucceed(t, deposed.Launch())
		check("restarted node during an election", deposed.Client)
	})
}

func TestReadsWithoutQuorum(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		n := c.Start(3)[0]
		id := must(n.Client.Submit(t.Context(), api.Submission{Type: "x"})).ID
		must(n.Client.Jobs.Cancel(t.Context(), id, ""))
		for _, other := range n.Others() {
			c.Net.Isolate(other.IP())
		}
		time.Sleep(10 * time.Second)
		path := fmt.Sprint("/v1/jobs/", id)
		for target, want := range map[string]int{
			"/v1/jobs":                         http.StatusOK,
			path:                               http.StatusOK,
			path + "/logs":                     http.StatusOK,
			path + "/stream?consistency=stale": http.StatusOK,
			path + "?wait=1s":                  http.StatusServiceUnavailable,
			path + "/stream":                   http.StatusServiceUnavailable,
			"/v1/jobs/999":                     http.StatusServiceUnavailable,
			"/v1/schedules/new":                http.StatusServiceUnavailable,
		} {
			start := time.Now()
			resp := must(c.Host.HTTPClient().Get(n.URL() + target))
			resp.Body.Close()
			if stale := resp.Header.Get("Orrery-Stale"); resp.StatusCode != want || stale != "true" || time.Since(start) > time.Second {
				t.Errorf("%s: got %d with Orrery-Stale %q after %s, want an immediate, stale %d", target, resp.StatusCode, stale, time.Since(start), want)
			}
		}
		equal(t, must(clientPreferring(c, n).Jobs.Get(t.Context(), id)).State, job.Cancelled)
	})
}

func firstError[T any](items iter.Seq2[T, error]) error {
	for _, err := range items {
		if err != nil {
			return err
		}
	}
	return nil
}

func TestWaitsLeaveUnusableNode(t *testing.T) {
	t.Parallel()
	waits := map[string]func(context.Context, *client.Client, job.ID) error{
		"Wait": func(ctx context.Context, cl *client.Client, id job.ID) error {
			_, err := cl.Wait(ctx, id)
			return err
		},
		"Watch": func(ctx context.Context, cl *client.Client, id job.ID) error {
			return firstError(cl.Jobs.Watch(ctx, id, client.WatchOptions{}))
		},
		"Logs": func(ctx context.Context, cl *client.Client, id job.ID) error {
			return firstError(cl.Jobs.Logs(ctx, id, client.LogOptions{Follow: true}))
		},
		"Events": func(ctx context.Context, cl *client.Client, id job.ID) (err error) {
			for _, err = range cl.Events.List(ctx, client.EventOptions{Jobs: []job.ID{id}}) {
				break
			}
			return err
		},
	}
	for name, fault := range map[string]func(*simtest.Cluster, *simtest.Node){
		"cut off": func(_ *simtest.Cluster, n *simtest.Node) { n.Isolate() },
		"frozen":  func(c *simtest.Cluster, n *simtest.Node) { c.Net.Isolate(n.IP()) },
		"long outage": func(c *simtest.Cluster, n *simtest.Node) {
			n.Isolate()
			n.Others()[0].Isolate()
			time.Sleep(2 * time.Minute)
			c.Net.Heal()
			time.Sleep(15 * time.Second)
			n.Isolate()
		},
	} {
		t.Run(name, func(t *testing.T) {
			simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
				c.Start(3)
				n := c.Leader()
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				id := must(n.Client.Submit(ctx, api.Submission{Type: "x"})).ID
				var wg sync.WaitGroup
				for method, wait := range waits {
					cl := clientPreferring(c, n)
					wg.Go(func() {
						if err := wait(ctx, cl, id); err != nil {
							t.Errorf("%s: %v", method, err)
						}
					})
				}
				time.Sleep(time.Second)
				fault(c, n)
				defer time.AfterFunc(30*time.Second, cancel).Stop()
				must(c.Leader(n.Others()...).Client.Jobs.Cancel(ctx, id, ""))
				wg.Wait()
			})
		})
	}
}
