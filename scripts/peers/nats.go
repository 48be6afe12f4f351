package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
	"github.com/orrery-io/orrery/internal/processtest"
	"golang.org/x/sync/errgroup"
)

const (
	natsStream  = "JOBS"
	natsSubject = "jobs"
)

// natsSystem describes a JetStream stream with the "work queue" retention policy, which deletes
// acknowledged messages. The "sync" argument is the sync_interval setting, or empty for the
// server's default.
func natsSystem(name, title string, nodes int, sync string) system {
	durability := "in the page cache, synced every 2 minutes"
	switch {
	case sync == "always" && nodes > 1:
		durability = "on disk on a majority of nodes"
	case sync == "always":
		durability = "on disk"
	case nodes > 1:
		durability = "in the page cache on a majority of nodes, synced every 2 minutes"
	}
	return system{
		name: name, title: title, nodes: nodes, durability: durability, syncsBeforeAck: sync == "always",
		version: func(ctx context.Context, b *bench) (string, error) {
			return b.programs.version(ctx, "nats-server", "--version")
		},
		start: func(ctx context.Context, s *serverGroup) (queue, error) { return startNATS(ctx, s, nodes, sync) },
	}
}

func startNATS(ctx context.Context, s *serverGroup, nodes int, sync string) (_ queue, err error) {
	ports, err := processtest.FreePorts(2 * nodes)
	if err != nil {
		return nil, err
	}
	n := &natsQueue{log: s.log}
	defer func() {
		if err != nil {
			n.Close()
		}
	}()
	for i := range nodes {
		config := filepath.Join(s.dir, fmt.Sprintf("nats-%d.conf", i+1))
		text := natsConfig(i, ports[:nodes], ports[nodes:], filepath.Join(s.dir, "nats-"+strconv.Itoa(i+1)), sync)
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			return nil, err
		}
		if err := s.start(command{program: "nats-server", args: []string{"--config", config}}); err != nil {
			return nil, err
		}
	}
	for _, port := range ports[:nodes] {
		err := s.retryUntilReady(ctx, func(context.Context) error {
			c, err := nats.Connect("127.0.0.1:" + port)
			if err == nil {
				n.conns = append(n.conns, c)
			}
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	for _, c := range n.conns {
		js, err := jetstream.New(c)
		if err != nil {
			return nil, err
		}
		n.streams = append(n.streams, js)
	}
	// Retry until the stream is created. Creation fails until the NATS cluster has elected a
	// leader, which takes a few seconds.
	return n, s.retryUntilReady(ctx, func(ctx context.Context) error {
		_, err := n.streams[0].CreateOrUpdateStream(ctx, jetstream.StreamConfig{
			Name: natsStream, Subjects: []string{natsSubject}, Retention: jetstream.WorkQueuePolicy,
			Storage: jetstream.FileStorage, Replicas: nodes, AllowAtomicPublish: true,
		})
		return err
	})
}

// natsConfig returns the configuration file of server i.
func natsConfig(i int, ports, clusterPorts []string, data, sync string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "server_name: bench-%d\nlisten: 127.0.0.1:%s\n", i+1, ports[i])
	fmt.Fprintf(&b, "jetstream {\n  store_dir: %q\n", data)
	if sync != "" {
		fmt.Fprintf(&b, "  sync_interval: %s\n", sync)
	}
	b.WriteString("}\n")
	if len(ports) > 1 {
		var routes []string
		for _, p := range clusterPorts {
			routes = append(routes, "nats://127.0.0.1:"+p)
		}
		fmt.Fprintf(&b, "cluster {\n  name: bench\n  listen: 127.0.0.1:%s\n  routes: [%s]\n}\n", clusterPorts[i], strings.Join(routes, ", "))
	}
	return b.String()
}

// natsQueue is a NATS client with one connection per server. Callers use the connections in
// round-robin order.
type natsQueue struct {
	log        *slog.Logger
	conns      []*nats.Conn
	streams    []jetstream.JetStream
	roundRobin atomic.Uint64
}

func (n *natsQueue) Submit(ctx context.Context) error {
	_, err := n.streams[n.roundRobin.Add(1)%uint64(len(n.streams))].Publish(ctx, natsSubject, payload)
	return err
}

// SubmitBatch publishes the jobs as one atomic batch, so that the server syncs to disk only once.
// Each message carries the batch ID and its own sequence number. The last message commits the
// batch.
func (n *natsQueue) SubmitBatch(ctx context.Context, jobs int) error {
	turn := n.roundRobin.Add(1)
	c := n.conns[turn%uint64(len(n.conns))]
	for i := range jobs {
		m := nats.NewMsg(natsSubject)
		m.Data = payload
		m.Header.Set("Nats-Batch-Id", strconv.FormatUint(turn, 10))
		m.Header.Set("Nats-Batch-Sequence", strconv.Itoa(i+1))
		if i+1 < jobs {
			if err := c.PublishMsg(m); err != nil {
				return err
			}
			continue
		}
		m.Header.Set("Nats-Batch-Commit", "1")
		resp, err := c.RequestMsgWithContext(ctx, m)
		if err != nil {
			return err
		}
		return checkBatchAck(resp.Data, jobs)
	}
	return nil
}

func (n *natsQueue) RunWorkers(ctx context.Context, slots int, done func()) error {
	// MaxAckPending limits the messages in flight to the number of slots.
	consumer, err := n.streams[0].CreateOrUpdateConsumer(ctx, natsStream, jetstream.ConsumerConfig{
		Durable: "agent", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: slots,
	})
	if err != nil {
		return err
	}
	messages := make(chan jetstream.Msg, slots)
	consuming, err := consumer.Consume(func(m jetstream.Msg) {
		select {
		case messages <- m:
		case <-ctx.Done():
		}
	}, jetstream.PullMaxMessages(slots), jetstream.ConsumeErrHandler(func(_ jetstream.ConsumeContext, err error) {
		n.log.Warn("consume", "error", err)
	}))
	if err != nil {
		return err
	}
	defer consuming.Stop()
	group, ctx := errgroup.WithContext(ctx)
	for range slots {
		group.Go(func() error {
			for {
				select {
				case <-ctx.Done():
					return nil
				case m := <-messages:
					// Use DoubleAck, which waits until the server confirms the acknowledgment. A
					// job counts as done only after its completion is recorded.
					if err := m.DoubleAck(ctx); err != nil {
						return err
					}
					done()
				}
			}
		})
	}
	return group.Wait()
}

func (n *natsQueue) Close() {
	for _, c := range n.conns {
		c.Close()
	}
}

// checkBatchAck returns an error unless data acknowledges a whole batch of the given size.
func checkBatchAck(data []byte, jobs int) error {
	var resp struct {
		Error *jetstream.APIError `json:"error"`
		Count int                 `json:"count"`
	}
	if err := json.Unmarshal(data, &resp); err != nil {
		return fmt.Errorf("decode the batch acknowledgment: %w", err)
	}
	if resp.Error != nil {
		return resp.Error
	}
	if resp.Count != jobs {
		return fmt.Errorf("the server acknowledged %d of %d jobs in a batch", resp.Count, jobs)
	}
	return nil
}
