//go:build ignore

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// bad measures what good agents have of bad ones at the same node.
func bad(ctx context.Context, c *cluster) error {
	const good = 100
	for i := range good {
		err := c.work(ctx, agent.Config{Addrs: c.urls(), ID: fmt.Sprint("good-", i), Slots: 4}, func(a *agent.Agent) {
			agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
		})
		if err != nil {
			return err
		}
	}
	if _, _, err := c.use(ctx, time.Second); err != nil { // caches fill up
		return err
	}
	quietCalls, quietJobs, err := c.use(ctx, 10*time.Second)
	if err != nil {
		return err
	}
	tell("100 agents: p99 of calls, 8 callers", quietCalls, "ms")
	tell("  p99 of jobs, 8 submitters that wait", quietJobs, "ms")
	cmd := exec.CommandContext(ctx, "nice", "-n", "39", os.Args[0], "--misbehave", c.nodes[0].url)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	if err := cmd.Start(); err != nil {
		return err
	}
	time.Sleep(2 * time.Second)
	calls, jobs, err := c.use(ctx, 10*time.Second)
	err = errors.Join(err, cmd.Process.Signal(syscall.SIGTERM))
	_ = cmd.Wait()
	if err != nil {
		return err
	}
	most("  calls beside bad agents, against before", calls/quietCalls, 2, "×")
	most("  jobs beside bad agents, against before", jobs/quietJobs, 2, "×")
	return nil
}

// use calls the good agents and gives them jobs, and returns the p99 of both.
func (c *cluster) use(ctx context.Context, long time.Duration) (calls, jobs float64, err error) {
	const each = 8
	var mu sync.Mutex
	var called, done []time.Duration
	until := time.Now().Add(long)
	call := func() error {
		_, err := client.Ask[any](ctx, c.Client, "ping", nil, client.CallOptions{Agent: fmt.Sprint("good-", rand.IntN(100))})
		return err
	}
	execute := func() error {
		j, err := c.Submit(ctx, client.Submission{Type: "ping"})
		if err == nil {
			_, err = c.Wait(ctx, j.ID)
		}
		return err
	}
	err = together(2*each, 2*each, func(i int) error {
		do, into := call, &called
		if i >= each {
			do, into = execute, &done
		}
		for time.Now().Before(until) {
			began := time.Now()
			if err := do(); err != nil {
				return err
			}
			took := time.Since(began)
			mu.Lock()
			*into = append(*into, took)
			mu.Unlock()
			time.Sleep(5 * time.Millisecond)
		}
		return nil
	})
	return percentile(called, 99), percentile(done, 99), err
}

// misbehave is the process of the bad agents. It has the lowest priority, as if it were on another
// machine: what it costs is what the node does about it.
func misbehave(ctx context.Context, url string) error {
	var all sync.WaitGroup
	for name, f := range map[string]func(b *badAgent, ctx context.Context){
		"garbage":  func(b *badAgent, ctx context.Context) { b.write(ctx, []byte("this is no frame")) },
		"flood":    func(b *badAgent, ctx context.Context) { b.flood(ctx, 1) },
		"refused":  func(b *badAgent, ctx context.Context) { b.flood(ctx, 0) },
		"invents":  (*badAgent).invent,
		"sleeps":   (*badAgent).sleep,
		"same-one": func(b *badAgent, ctx context.Context) { b.read(ctx) },
	} {
		for i := range 4 {
			id := fmt.Sprint("bad-", name, "-", i)
			if name == "same-one" {
				id = "bad-" + name
			}
			all.Go(func() {
				for ctx.Err() == nil {
					if b := dialBad(ctx, url, id); b != nil {
						f(b, ctx)
						_ = b.conn.CloseNow()
					}
				}
			})
		}
	}
	all.Go(func() { logEndlessly(ctx, url) })
	all.Go(func() { disturb(ctx, url) })
	all.Wait()
	return nil
}

// badAgent is an agent's connection without the care of the SDK.
type badAgent struct{ conn *websocket.Conn }

func dialBad(ctx context.Context, url, id string) *badAgent {
	conn, _, err := websocket.Dial(ctx, url+wire.Path, &websocket.DialOptions{Subprotocols: []string{wire.SubprotocolMsgpack}})
	if err != nil {
		return nil
	}
	b := &badAgent{conn}
	b.say(ctx, wire.Message{Hello: &wire.Hello{Protocol: wire.Protocol, ID: id, Slots: 100, Capabilities: []job.Capability{{Type: "bad"}}}})
	return b
}

func (b *badAgent) say(ctx context.Context, msgs ...wire.Message) bool {
	frame, err := wire.AppendFrame(nil, wire.Msgpack, msgs)
	return err == nil && b.write(ctx, frame)
}

func (b *badAgent) write(ctx context.Context, frame []byte) bool {
	return b.conn.Write(ctx, websocket.MessageBinary, frame) == nil
}

func (b *badAgent) read(ctx context.Context) {
	for {
		if _, _, err := b.conn.Read(ctx); err != nil {
			return
		}
	}
}

// flood sends as fast as the node takes it. With zero for seen its heartbeats break a rule, and it goes on all the same.
func (b *badAgent) flood(ctx context.Context, seen uint64) {
	go b.read(ctx)
	many := make([]wire.Message, 100)
	for i := range many {
		many[i] = wire.Message{Reply: &wire.Reply{Call: uint64(i), Outcome: "completed"}}
	}
	for seq := uint64(1); b.say(ctx, many...) && b.say(ctx, wire.Message{Heartbeat: &wire.Heartbeat{Seq: seq, Seen: seen}}); seq++ {
	}
}

// invent sends results of jobs that others have.
func (b *badAgent) invent(ctx context.Context) {
	go b.read(ctx)
	for {
		var many []wire.Message
		for range 100 {
			many = append(many, wire.Message{Result: &wire.Result{Job: job.ID(1 + rand.IntN(10_000)), Fence: job.Fence(1 + rand.IntN(10_000)), Outcome: "completed"}})
		}
		if !b.say(ctx, many...) {
			return
		}
	}
}

// sleep never reads.
func (b *badAgent) sleep(ctx context.Context) {
	for seq := uint64(1); b.say(ctx, wire.Message{Heartbeat: &wire.Heartbeat{Seq: seq, Seen: 1}}); seq++ {
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}

// logEndlessly has a job that writes its log as fast as it can.
func logEndlessly(ctx context.Context, url string) {
	a, err := agent.New(agent.Config{Addrs: []string{url}, ID: "bad-logs", Log: slog.New(slog.DiscardHandler), DrainTimeout: -1})
	if err != nil {
		return
	}
	text := strings.Repeat("and so on ", 50)
	agent.Handle(a, "endless", func(ctx context.Context, j *agent.Job[any]) (any, error) {
		for ctx.Err() == nil {
			j.Line("info", text)
		}
		return nil, context.Cause(ctx)
	})
	c, err := client.New(client.Config{Addr: url})
	if err != nil {
		return
	}
	go func() { _, _ = c.Submit(ctx, client.Submission{Type: "endless", MaxAttempts: 1}) }()
	_ = a.Run(ctx)
}

// disturb sends much to those that don't read.
func disturb(ctx context.Context, url string) {
	c, err := client.New(client.Config{Addr: url})
	if err != nil {
		return
	}
	large := bytes.Repeat([]byte("x"), 100_000)
	for i := 0; ctx.Err() == nil; i++ {
		some, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		_, _ = client.Ask[any](some, c, "bad", large, client.CallOptions{Agent: fmt.Sprint("bad-sleeps-", i%4)})
		<-some.Done() // a call that is refused at once is not to become a flood of requests
		cancel()
	}
}
