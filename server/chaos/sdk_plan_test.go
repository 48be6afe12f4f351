//go:build linux

package chaos

import (
	"context"
	"math/rand/v2"
	"regexp"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// sdkRuntime is one of the ways in which an SDK runs handlers.
type sdkRuntime struct {
	name                string
	interpreter, script string
	// behaviors run until they are stopped. crashes end their own process and leave a child behind.
	behaviors, crashes []string
	// inProcess handlers run in the agent's main process, so the agent cannot kill them separately.
	inProcess bool
}

func sdkRuntimes() []sdkRuntime {
	python := []string{"sleep", "ignore-cancel", "busy-loop", "native", "pool", "subprocess", "daemon"}
	modules := []string{"block", "ignore-cancel", "busy-loop", "native", "subprocess", "daemon"}
	crashes := []string{"exit", "segfault"}
	return []sdkRuntime{
		{name: "python-sync", interpreter: "python", script: "agent.py", behaviors: python, crashes: crashes},
		{name: "python-async", interpreter: "python", script: "agent.py", behaviors: python, crashes: crashes},
		{name: "node-module", interpreter: "node", script: "agent.mjs", behaviors: modules, crashes: crashes},
		{name: "node-function", interpreter: "node", script: "agent.mjs", behaviors: []string{"block", "ignore-cancel", "busy-loop"}, inProcess: true},
	}
}

// sdkFault is an event that must end a running attempt.
type sdkFault struct {
	name string
	// outcomes lists the outcomes that show that this fault ended the attempt.
	outcomes   []job.Outcome
	jobTimeout time.Duration
	inject     func(context.Context, *sdkCase) error // nil if the attempt ends without the suite's help
	// disablesAgent is set if another agent must run the retry.
	disablesAgent bool
	// waitsForHandler is set if the agent must wait for an in-process handler to return.
	waitsForHandler bool
	fullRunOnly     bool
}

func sdkFaults() []sdkFault {
	lost := []job.Outcome{job.OutcomeLost}
	lostOrRevoked := []job.Outcome{job.OutcomeLost, job.OutcomeRevoked}
	// Signals go only to the agent's main process, not to its workers.
	send := func(s syscall.Signal) func(context.Context, *sdkCase) error {
		return func(_ context.Context, c *sdkCase) error { return c.agents[0].Signal(s) }
	}
	return []sdkFault{
		{name: "crash", outcomes: []job.Outcome{job.OutcomeFailed}},
		{name: "timeout", outcomes: []job.Outcome{job.OutcomeTimedOut}, jobTimeout: 4 * time.Second, waitsForHandler: true},
		{name: "cancel", outcomes: []job.Outcome{job.OutcomeCancelled}, waitsForHandler: true, inject: func(ctx context.Context, c *sdkCase) error {
			_, err := c.client.Jobs.Cancel(ctx, c.target.id, "chaos")
			return err
		}},
		{name: "agent-cut", outcomes: lost, disablesAgent: true, inject: func(_ context.Context, c *sdkCase) error {
			c.harness.net.block(linksBetween([]string{c.name}, c.harness.nodeNames())...)
			return nil
		}},
		{name: "agent-kill", outcomes: lost, disablesAgent: true, inject: send(syscall.SIGKILL)},
		{name: "agent-pause", outcomes: lost, disablesAgent: true, inject: send(syscall.SIGSTOP)},
		{
			name: "agent-drain", outcomes: lostOrRevoked,
			disablesAgent: true, fullRunOnly: true, inject: send(syscall.SIGTERM),
		},
		// A new leader revokes the attempt if the old leader was killed before it recorded the start.
		{name: "agent-restart", outcomes: lostOrRevoked, disablesAgent: true, fullRunOnly: true, inject: func(_ context.Context, c *sdkCase) error {
			c.agents[0].kill()
			return c.startAgent(c.name)
		}},
	}
}

// sdkScenario combines a misbehaving handler with a fault.
type sdkScenario struct {
	runtime  sdkRuntime
	behavior string
	fault    sdkFault
	// sagaStep is the step of a saga in which the handler misbehaves, or "" if the job has no steps.
	sagaStep string
	tries    int // earlier tries in which something other than the fault ended the attempt
}

func (s sdkScenario) String() string {
	behavior := s.behavior
	if s.sagaStep != "" {
		behavior = "saga-" + s.sagaStep
	}
	return s.runtime.name + "." + behavior + "." + s.fault.name
}

// planSDKScenarios returns the scenarios of a run in random order. A full run has every
// combination, and the sagas. A short run has one random behavior for each runtime and fault.
func planSDKScenarios(o runOptions, filter *regexp.Regexp) (plan []sdkScenario) {
	r, full := rand.New(rand.NewPCG(o.seed, 9000)), o.mode == "sdks-full"
	for _, fault := range sdkFaults() {
		if fault.fullRunOnly && !full {
			continue
		}
		for _, runtime := range sdkRuntimes() {
			if runtime.inProcess && (fault.name == "agent-pause" || fault.name == "agent-drain") {
				continue // SIGSTOP would freeze the handler too, and a blocked handler postpones SIGTERM
			}
			behaviors := runtime.behaviors
			if fault.name == "crash" {
				behaviors = runtime.crashes
			}
			for n, i := range r.Perm(len(behaviors)) {
				s := sdkScenario{runtime: runtime, behavior: behaviors[i], fault: fault}
				if (full || n == 0) && filter.MatchString(s.String()) {
					plan = append(plan, s)
				}
			}
			for _, s := range sagaScenarios(runtime, fault) {
				if full && filter.MatchString(s.String()) {
					plan = append(plan, s)
				}
			}
		}
	}
	r.Shuffle(len(plan), func(i, k int) { plan[i], plan[k] = plan[k], plan[i] })
	return plan
}
