package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const jobType = "bench.noop"

// orrerySystem describes an Orrery cluster with the default settings.
func orrerySystem(name, title string, nodes int, connect func(*slog.Logger, []string) (queue, error)) system {
	durability := "on disk"
	if nodes > 1 {
		durability = "on disk on a majority of nodes"
	}
	return system{
		name: name, title: title, nodes: nodes, isOrrery: true, durability: durability, syncsBeforeAck: true,
		version: func(ctx context.Context, b *bench) (string, error) {
			if _, err := b.programs.find("orrery"); err != nil || b.revision != "" {
				return b.revision, err
			}
			return b.programs.version(ctx, "orrery", "--version")
		},
		start: func(ctx context.Context, s *serverGroup) (queue, error) {
			urls, err := startNodes(ctx, s, nodes)
			if err != nil {
				return nil, err
			}
			return connect(s.log, urls)
		},
	}
}

// startNodes starts a new cluster and returns the URLs of its nodes.
func startNodes(ctx context.Context, s *serverGroup, n int) (urls []string, err error) {
	program, err := s.programs.find("orrery")
	if err != nil {
		return nil, err
	}
	nodes, err := processtest.PrepareCluster(ctx, program, s.dir, n)
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if err := s.start(command{program: "orrery", args: node.Args}); err != nil {
			return nil, err
		}
		urls = append(urls, node.URL)
	}
	for _, url := range urls {
		if err := s.retryUntilReady(ctx, func(ctx context.Context) error { return processtest.CheckReady(ctx, url) }); err != nil {
			return nil, err
		}
	}
	return urls, nil
}

// doRequest sends a request and checks its status. It reads the whole response, so that the
// connection can be reused.
func doRequest(c *http.Client, req *http.Request, want int) error {
	resp, err := c.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != want {
		err = fmt.Errorf("%s %s: %s: %s", req.Method, req.URL, resp.Status, bytes.TrimSpace(body))
	}
	return err
}

// orrery is a client that accesses an Orrery cluster through the Go SDK.
type orrery struct {
	log  *slog.Logger
	urls []string
	// clients has one client per node, to spread the load as a real deployment would.
	clients    []*client.Client
	callConns  []*client.CallConn
	roundRobin atomic.Uint64
}

func connectOrrery(log *slog.Logger, urls []string) (queue, error) {
	o := &orrery{log: log, urls: urls}
	for _, url := range urls {
		c, err := client.New(client.Config{Addr: url})
		if err != nil {
			return nil, err
		}
		o.clients, o.callConns = append(o.clients, c), append(o.callConns, c.NewCallConn())
	}
	return o, nil
}

func (o *orrery) client() *client.Client {
	return o.clients[o.roundRobin.Add(1)%uint64(len(o.clients))]
}

func (o *orrery) Submit(ctx context.Context) error {
	_, err := client.Submit(ctx, o.client(), jobType, json.RawMessage(payload))
	return err
}

func (o *orrery) SubmitBatch(ctx context.Context, jobs int) error {
	batch := make([]api.Submission, jobs)
	for i := range batch {
		batch[i] = api.Submission{Type: jobType, Payload: json.RawMessage(payload)}
	}
	result, err := o.client().SubmitBatch(ctx, batch, client.BatchOptions{})
	if err != nil {
		return err
	}
	if result.Rejected > 0 {
		return fmt.Errorf("%d of %d jobs were rejected", result.Rejected, jobs)
	}
	return nil
}

func (o *orrery) RunWorkers(ctx context.Context, slots int, done func()) error {
	a, err := agent.New(agent.Config{
		Addrs: o.urls, Slots: slots, Log: o.log,
		DrainTimeout: -1, // do not drain; the cluster is discarded
		Hooks: agent.Hooks{
			Recorded: func(*agent.RawJob, bool) { done() },
			Dropped:  func(*agent.RawJob) { done() },
		},
	})
	if err != nil {
		return err
	}
	agent.Handle(a, jobType, func(context.Context, *agent.Job[job.JSON]) (job.JSON, error) { return nil, nil })
	return a.Run(ctx)
}

func (o *orrery) Close() {
	for _, line := range o.callConns {
		line.Close()
	}
}

// orreryHTTP is a client that accesses an Orrery cluster without the SDK, with one HTTP request per
// job.
type orreryHTTP struct {
	urls       []string
	http       *http.Client
	body       []byte
	roundRobin atomic.Uint64
}

func connectOrreryHTTP(_ *slog.Logger, urls []string) (queue, error) {
	body, err := json.Marshal(api.Submission{Type: jobType, Payload: json.RawMessage(payload)})
	if err != nil {
		return nil, err
	}
	// Keep one idle connection per caller, to avoid reconnecting constantly.
	transport := &http.Transport{MaxIdleConns: callers * len(urls), MaxIdleConnsPerHost: callers}
	return &orreryHTTP{urls: urls, http: &http.Client{Transport: transport}, body: body}, nil
}

func (o *orreryHTTP) Submit(ctx context.Context) error {
	url := o.urls[o.roundRobin.Add(1)%uint64(len(o.urls))]
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/jobs", bytes.NewReader(o.body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	return doRequest(o.http, req, http.StatusCreated)
}

func (o *orreryHTTP) Close() { o.http.CloseIdleConnections() }
