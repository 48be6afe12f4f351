package main

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// runSimulated runs a case in virtual time against the Go agent. The mutant may be nil.
func runSimulated(t *testing.T, c *Case, format wire.Format, m *mutant) (r Result) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(time.Minute) // let sleeping goroutines exit
		network := nettest.New(1)
		cfg := Config{StepTimeout: 10 * time.Second, listen: network.Host("127.0.0.1").Listen}
		cfg.startAgent = func(_ context.Context, env ...string) (*agentProcess, error) {
			return startSimulated(t, network.Host("127.0.0.2"), agentConfig(env, format), m), nil
		}
		var err error
		if r, err = cfg.runCase(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	})
	return r
}

// simulatedProcess implements processControl for an agent in the test process. While it is suspended,
// the agent receives nothing and its blocking handlers pause, but its timers still fire.
type simulatedProcess struct {
	host      *nettest.Host
	terminate context.CancelFunc
	killed    <-chan struct{}
	kill      context.CancelFunc
	suspended atomic.Bool
}

func startSimulated(t *testing.T, host *nettest.Host, cfg agent.Config, m *mutant) *agentProcess {
	t.Helper()
	lifetime, kill := context.WithCancel(t.Context())
	ctx, terminate := context.WithCancel(lifetime)
	s := &simulatedProcess{host: host, terminate: terminate, killed: lifetime.Done(), kill: kill}
	p := &agentProcess{processControl: s, outputTail: new(tailBuffer), exited: make(chan struct{})}
	cfg.Dial, cfg.Log = s.dial, slog.New(slog.NewTextHandler(p.outputTail, nil))
	cfg.Hooks.Stuck = func(*agent.RawJob) {
		if s.awaitRunning() {
			_ = s.killGroup()
		}
	}
	if m != nil {
		m.installProxy(t, s, &cfg)
	}
	run := func() error {
		a, err := newAgent(cfg, s.awaitRunning)
		if err != nil {
			return err
		}
		context.AfterFunc(lifetime, func() { _ = a.Close() })
		return a.Run(ctx)
	}
	go func() {
		defer close(p.exited)
		p.exitErr = run()
		for m != nil && m.retriesAfterFatal && ctx.Err() == nil {
			p.exitErr = run()
		}
	}()
	return p
}

// awaitRunning blocks while the process is suspended, and reports whether it is still alive.
func (s *simulatedProcess) awaitRunning() bool {
	for s.suspended.Load() {
		time.Sleep(10 * time.Millisecond)
	}
	select {
	case <-s.killed:
		return false
	default:
		return true
	}
}

func (s *simulatedProcess) signal(sig syscall.Signal) error {
	if sig == syscall.SIGKILL {
		return s.killGroup()
	}
	s.terminate()
	return nil
}

func (s *simulatedProcess) suspendGroup() error { s.suspended.Store(true); return nil }
func (s *simulatedProcess) resumeGroup() error  { s.suspended.Store(false); return nil }
func (s *simulatedProcess) killGroup() error    { s.host.Close(); s.kill(); return nil }

func (s *simulatedProcess) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := s.host.DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return suspendableConn{conn, s}, nil
}

type suspendableConn struct {
	net.Conn
	process *simulatedProcess
}

func (c suspendableConn) Read(b []byte) (int, error) {
	defer c.process.awaitRunning()
	return c.Conn.Read(b)
}
