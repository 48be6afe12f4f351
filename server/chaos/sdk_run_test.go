//go:build linux

package chaos

import (
	"context"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	// sdkLease gives agents a margin of two seconds to kill their handlers on a busy machine.
	sdkLease = 10 * time.Second
	// sdkRoundSize is the number of concurrent scenarios. A short run fits in one round.
	sdkRoundSize = 22
	// sdkConcurrentStarts keeps interpreters that are starting from starving the nodes of CPU time.
	sdkConcurrentStarts = 4
	// sdkMaxTries limits the repetitions of a scenario that did not occur as planned. A repetition
	// never excuses a violation.
	sdkMaxTries = 3
)

// runSDKMode runs Python and Node.js agents whose handlers block, fork and crash. It injects no
// clock faults, so the leader's timestamps are comparable with those of the handlers.
func runSDKMode(t *testing.T, o runOptions) {
	filter, err := regexp.Compile(*flagScenarios)
	if err != nil {
		t.Fatalf("invalid -scenarios: %v", err)
	}
	plan := planSDKScenarios(o, filter)
	if len(plan) == 0 {
		t.Fatalf("no scenario matches %q; names have the form python-sync.busy-loop.timeout", filter)
	}
	h := newSDKHarness(t, o)
	h.logf("mode %s, seed %d, %d scenarios, directory: %s", o.mode, o.seed, len(plan), h.workDir)
	defer h.reportViolations(t)
	defer h.tearDown()
	if err := h.setUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	submitterEnv, err := h.agentCredentials(t.Context(), newClient(client.Config{Addr: h.nodes[0].httpAddr}))
	if err != nil {
		t.Fatal(err)
	}
	r := rand.New(rand.NewPCG(o.seed, 9001))
	// A new leader extends all leases, which would hide a late kill. Half of the rounds therefore
	// keep their leader, as do rounds that only repeat scenarios.
	for killLeader := o.seed%2 == 0; len(plan) > 0; killLeader = !killLeader {
		var cases []*sdkCase
		for _, s := range plan[:min(len(plan), sdkRoundSize)] {
			if c := newSDKCase(h, s, r, submitterEnv); s.behavior == "busy-loop" {
				cases = append(cases, c) // start these last, because they slow everything else down
			} else {
				cases = slices.Insert(cases, 0, c)
			}
		}
		h.logf("running %d of %d remaining scenarios", len(cases), len(plan))
		if err := h.runSDKRound(t.Context(), cases, killLeader && plan[0].tries == 0); err != nil {
			h.violations.add(7, "%v", err)
			return
		}
		repeat, err := h.checkSDKRound(t.Context(), cases)
		if err != nil {
			h.violations.add(7, "%v", err)
			return
		}
		plan = append(plan[len(cases):], repeat...)
	}
}

// newSDKHarness returns a harness without Go agents. Its cluster must stay available while busy
// handlers compete for the CPU, so the nodes connect directly and have a longer election timeout.
func newSDKHarness(t *testing.T, o runOptions) *harness {
	t.Helper()
	t.Setenv("ORRERY_ELECTION_TIMEOUT", "1500ms")
	o.networkKind = "proxies"
	if !o.fixedLease {
		o.lease = sdkLease
	}
	h := newHarness(t, o)
	h.agents, h.cluster.useDefaultSettings = nil, true
	for _, n := range h.nodes {
		n.proxyClusterAddr = n.clusterAddr
	}
	return h
}

func (ha *harness) runSDKRound(ctx context.Context, cases []*sdkCase, killLeader bool) error {
	for _, c := range cases {
		defer c.tearDown()
	}
	advanceSDKCases(ctx, cases, sdkConcurrentStarts, (*sdkCase).setUp)
	advanceSDKCases(ctx, cases, sdkConcurrentStarts, (*sdkCase).injectFault)
	ha.logf("faults injected")
	if killLeader {
		leader, err := ha.cluster.awaitLeader(ctx, sdkWaitTimeout)
		if err != nil {
			return err
		}
		ha.logf("killing the leader, %s", leader.name)
		ha.killNode(leader)
		if err := ha.startNode(leader); err != nil {
			return err
		}
	}
	advanceSDKCases(ctx, cases, len(cases), (*sdkCase).finish)
	return nil
}

// advanceSDKCases runs a step of every case that has not failed, up to limit at a time.
func advanceSDKCases(ctx context.Context, cases []*sdkCase, limit int, step func(*sdkCase, context.Context) error) {
	var wg sync.WaitGroup
	semaphore := make(chan struct{}, limit)
	for _, c := range cases {
		if c.err == nil {
			semaphore <- struct{}{}
			wg.Go(func() {
				if c.err = step(c, ctx); c.err != nil {
					c.harness.logf("%s: %v", c.name, c.err)
					c.tearDown()
				}
				<-semaphore
			})
		}
	}
	wg.Wait()
}

// checkSDKRound checks the cases, and returns the scenarios that must be repeated.
func (ha *harness) checkSDKRound(ctx context.Context, cases []*sdkCase) (repeat []sdkScenario, err error) {
	jobs, err := ha.listSDKJobs(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range cases {
		ha.debugLog.write(c.name, []*job.Job{jobs[c.target.id], jobs[c.bystander.id]})
		missed := c.check(jobs)
		if missed == nil {
			continue
		}
		if c.tries++; c.tries == sdkMaxTries {
			ha.violations.add(25, "%s: %v", c.name, missed)
		} else {
			ha.logf("repeating %s: %v", c.name, missed)
			repeat = append(repeat, c.sdkScenario)
		}
	}
	violations, summary := ha.violations.all()
	ha.logf("%d scenarios checked; %d violations so far%s", len(cases), len(violations), summary)
	return repeat, nil
}

// listSDKJobs returns the scenarios' jobs. It retries, because the node may still be restarting.
func (ha *harness) listSDKJobs(ctx context.Context) (map[job.ID]*job.Job, error) {
	ctx, cancel := context.WithTimeout(ctx, sdkWaitTimeout)
	defer cancel()
	for {
		list, err := ha.listJobs(ctx, ha.nodes[0], client.Filter{Types: []string{"misbehave", sagaJobType}})
		if err != nil && ctxutil.Sleep(ctx, time.Second) {
			continue
		}
		jobs := map[job.ID]*job.Job{}
		for _, j := range list {
			jobs[j.ID] = j
		}
		return jobs, err
	}
}
