package simtest

import (
	"cmp"
	"time"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Agent is a Go agent on a machine of its own.
type Agent struct {
	*agent.Agent
	process *process
}

// StartAgent runs an agent until the test ends, and returns when the agent is connected. register
// adds its handlers. By default, the agent connects to URLs with the first node's token, and its
// log is discarded.
func (c *Cluster) StartAgent(cfg agent.Config, register func(*agent.Agent)) *Agent {
	c.t.Helper()
	connected := make(chan struct{}, 1)
	onConnected := cfg.Hooks.Connected
	cfg.Hooks.Connected = func(addr string) {
		chanutil.Notify(connected)
		if onConnected != nil {
			onConnected(addr)
		}
	}

	a := c.LaunchAgent(cfg, register)
	select {
	case <-connected:
	case <-a.process.exited:
		c.t.Fatalf("the agent stopped before it connected: %v", a.process.err)
	case <-time.After(Timeout):
		c.t.Fatal("the agent did not connect")
	}
	time.Sleep(100 * MaxDelay) // let the followers apply the registration
	return a
}

// LaunchAgent is like StartAgent, but does not wait for a connection.
func (c *Cluster) LaunchAgent(cfg agent.Config, register func(*agent.Agent)) *Agent {
	c.t.Helper()
	host := c.Net.Host(c.NewIP())
	if len(cfg.Addrs) == 0 {
		cfg.Addrs = c.URLs()
	}
	if cfg.TokenFile == "" {
		cfg.Token = cmp.Or(cfg.Token, c.Nodes[0].token())
	}
	if cfg.HTTP == nil {
		cfg.Dial = host.DialContext
	}
	cfg.Log = obs.OrDiscard(cfg.Log)
	cfg.IgnoreEnvironment = true

	inner, err := agent.New(cfg)
	c.check(err)
	register(inner)

	a := &Agent{Agent: inner, process: startProcess(host, inner.Run)}
	c.t.Cleanup(a.Crash)
	return a
}

// IP returns the address of the agent's machine, for use with Net.Isolate.
func (a *Agent) IP() string { return a.process.host.IP() }

// Stop drains the agent as SIGTERM does, and returns the error of its Run method.
func (a *Agent) Stop() error {
	a.process.cancel()
	<-a.process.exited
	return a.process.err
}

// Crash closes the agent's connections without a goodbye, and cancels its handlers.
func (a *Agent) Crash() {
	a.process.host.Close()
	_ = a.Close()
	a.process.kill()
}
