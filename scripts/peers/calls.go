package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/nats-io/nats.go"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"golang.org/x/sync/errgroup"
)

// serveCalls connects agents that echo each call's payload. It calls the ready function once all of
// them are connected.
func serveCalls(ctx context.Context, log *slog.Logger, urls []string, agents int, ready func()) error {
	group, ctx := errgroup.WithContext(ctx)
	connected := make(chan struct{}, agents)
	for i := range agents {
		a, err := agent.New(agent.Config{
			ID: agentName(i), Addrs: []string{urls[i%len(urls)]}, Slots: 1, Log: log, DrainTimeout: -1,
			Hooks: agent.Hooks{Connected: func(string) { connected <- struct{}{} }},
		})
		if err != nil {
			return err
		}
		agent.Handle(a, jobType, func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) { return j.Args, nil })
		group.Go(func() error { return a.Run(ctx) })
	}
	for range agents {
		select {
		case <-connected:
		case <-ctx.Done():
			return group.Wait()
		}
	}
	ready()
	return group.Wait()
}

func agentName(i int) string { return fmt.Sprintf("agent-%d", i) }

func (o *orrery) ServeCalls(ctx context.Context, agents int, ready func()) error {
	return serveCalls(ctx, o.log, o.urls, agents, ready)
}

// Call sends an RPC to the given agent. All callers share one connection per node. The NATS
// benchmark shares its connections in the same way.
func (o *orrery) Call(ctx context.Context, agent int) error {
	line := o.callConns[o.roundRobin.Add(1)%uint64(len(o.callConns))]
	resp, err := line.Invoke(ctx, agentName(agent), jobType, json.RawMessage(payload), 0)
	if err == nil && resp.Error != nil {
		err = fmt.Errorf("%s: %s", resp.Agent, resp.Error.Message)
	}
	return err
}

func (o *orreryHTTP) ServeCalls(ctx context.Context, agents int, ready func()) error {
	return serveCalls(ctx, slog.New(slog.DiscardHandler), o.urls, agents, ready)
}

func (o *orreryHTTP) Call(ctx context.Context, agent int) error {
	url := o.urls[o.roundRobin.Add(1)%uint64(len(o.urls))] + "/v1/agents/" + agentName(agent) + "/call/" + jobType
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(payload))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	return doRequest(o.http, req, http.StatusOK)
}

// ServeCalls gives each agent its own connection, and subscribes each agent to a separate NATS
// subject.
func (n *natsQueue) ServeCalls(ctx context.Context, agents int, ready func()) error {
	for i := range agents {
		c, err := nats.Connect(n.conns[i%len(n.conns)].ConnectedUrl())
		if err != nil {
			return err
		}
		defer c.Close()
		if _, err := c.Subscribe(agentName(i), func(m *nats.Msg) {
			if err := m.Respond(m.Data); err != nil {
				n.log.Warn("respond", "error", err)
			}
		}); err != nil {
			return err
		}
		if err := c.FlushWithContext(ctx); err != nil {
			return err
		}
	}
	ready()
	<-ctx.Done()
	return nil
}

func (n *natsQueue) Call(ctx context.Context, agent int) error {
	_, err := n.conns[n.roundRobin.Add(1)%uint64(len(n.conns))].RequestWithContext(ctx, agentName(agent), payload)
	return err
}
