package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/orrery-io/orrery/internal/testing/processtest"
)

func natsSystem(name string, nodes int, fsync bool) system {
	sys := system{name: name, title: "NATS JetStream", durability: "No fsync (every 2 minutes)"}
	if nodes > 1 {
		sys.title += fmt.Sprintf(", %d nodes", nodes)
	}

	syncInterval := ""
	if fsync {
		sys.durability = synced
		syncInterval = "always"
		if nodes > 1 {
			sys.durability = syncedMajority
		}
	}

	// A single server syncs once per message, unless the messages form an atomic batch.
	atomic := fsync && nodes == 1
	sys.note = func(sh shape) (string, bool) {
		switch {
		case sh.LogLines > 0:
			return "", false
		case sh.Batch > 1 && atomic:
			return "Atomic batch publish", true
		case sh.Batch > 1:
			return "Asynchronous publish", true
		}
		return "", true
	}

	sys.start = func(ctx context.Context, env *environment) (application, error) {
		ports, err := startNATS(env, nodes, syncInterval)
		if err != nil {
			return nil, err
		}
		n := &natsQueue{env: env, atomic: atomic}
		if err := n.connect(ctx, ports); err != nil {
			return nil, err
		}
		return startProducer(ctx, env, n), nil
	}

	return sys
}

// startNATS starts the servers and returns their client ports.
func startNATS(env *environment, nodes int, syncInterval string) ([]string, error) {
	ports, err := processtest.FreePorts(2 * nodes)
	if err != nil {
		return nil, err
	}

	clientPorts, clusterPorts := ports[:nodes], ports[nodes:]
	for i := range nodes {
		dataDir := filepath.Join(env.dir, "nats-"+strconv.Itoa(i))
		config := natsConfig(i, clientPorts, clusterPorts, dataDir, syncInterval)
		if err := os.WriteFile(dataDir+".conf", []byte(config), 0o600); err != nil {
			return nil, err
		}
		if err := env.start(command{program: "nats-server", args: []string{"--config", dataDir + ".conf"}}); err != nil {
			return nil, err
		}
	}
	return clientPorts, nil
}

// natsConfig returns the configuration file of server i.
func natsConfig(i int, ports, clusterPorts []string, dataDir, syncInterval string) string {
	var config strings.Builder
	fmt.Fprintf(&config, "server_name: bench-%d\nlisten: 127.0.0.1:%s\n", i+1, ports[i])
	fmt.Fprintf(&config, "jetstream {\n  store_dir: %q\n", dataDir)
	if syncInterval != "" {
		fmt.Fprintf(&config, "  sync_interval: %s\n", syncInterval)
	}
	config.WriteString("}\n")

	if len(ports) > 1 {
		var routes []string
		for _, p := range clusterPorts {
			routes = append(routes, "nats://127.0.0.1:"+p)
		}
		fmt.Fprintf(&config, "cluster {\n  name: bench\n  listen: 127.0.0.1:%s\n  routes: [%s]\n}\n",
			clusterPorts[i], strings.Join(routes, ", "))
	}
	return config.String()
}

type natsQueue struct {
	env       *environment
	atomic    bool
	producers []jetstream.JetStream
	consumer  jetstream.Consumer
}

func (n *natsQueue) connect(ctx context.Context, ports []string) error {
	// The first client is for the worker, and the others are for the callers.
	clients := make([]jetstream.JetStream, 1+clientCount(n.env.shape, len(ports)))
	for i := range clients {
		err := retryUntilReady(ctx, func(context.Context) error {
			conn, err := nats.Connect("127.0.0.1:"+strings.Join(rotated(ports, i), ",127.0.0.1:"), nats.DontRandomize())
			if err != nil {
				return err
			}
			clients[i], err = jetstream.New(conn)
			return err
		})
		if err != nil {
			return err
		}
	}
	n.producers = clients[1:]

	return retryUntilReady(ctx, func(ctx context.Context) error {
		// A cluster may not respond to requests that it receives before it has elected a leader.
		ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()

		stream, err := clients[0].CreateStream(ctx, jetstream.StreamConfig{
			Name:               jobType,
			Storage:            jetstream.FileStorage,
			Replicas:           len(ports),
			AllowAtomicPublish: n.atomic,
		})
		if err != nil {
			return err
		}

		n.consumer, err = stream.CreateOrUpdateConsumer(ctx, jetstream.ConsumerConfig{
			Durable:       "worker",
			AckPolicy:     jetstream.AckExplicitPolicy,
			MaxAckPending: heldJobs,
		})
		if err != nil {
			return err
		}

		// The worker's server may not have a route to the new consumer yet. Consume would then lose its
		// first request, and wait 30 seconds to repeat it.
		batch, err := n.consumer.FetchNoWait(1)
		if err != nil {
			return err
		}
		<-batch.Messages() // the stream is empty, so the channel only closes
		return batch.Error()
	})
}

func natsMessage(j submission) *nats.Msg {
	m := nats.NewMsg(jobType)
	m.Data = j.payload
	if j.key != "" {
		m.Header.Set(jetstream.MsgIDHeader, j.key)
	}
	return m
}

func (n *natsQueue) Submit(ctx context.Context, caller int, jobs []submission) (err error) {
	js := n.producers[caller%len(n.producers)]
	if len(jobs) == 1 {
		_, err := js.PublishMsg(ctx, natsMessage(jobs[0]))
		return err
	}
	if n.atomic {
		return publishAtomically(ctx, js.Conn(), jobs)
	}

	acks := make([]jetstream.PubAckFuture, len(jobs))
	for i, j := range jobs {
		acks[i], err = js.PublishMsgAsync(natsMessage(j))
		if err != nil {
			return err
		}
	}

	for _, ack := range acks {
		select {
		case <-ack.Ok():
		case err := <-ack.Err():
			return err
		}
	}
	return nil
}

// publishAtomically publishes one batch, which its last message commits.
func publishAtomically(ctx context.Context, conn *nats.Conn, jobs []submission) error {
	id := string(jobs[0].payload[1 : 1+numberDigits]) // the first job's number, which follows the opening quote
	var msg *nats.Msg
	for i, j := range jobs {
		msg = natsMessage(j)
		msg.Header.Set("Nats-Batch-Id", id)
		msg.Header.Set("Nats-Batch-Sequence", strconv.Itoa(i+1))
		if i+1 < len(jobs) {
			if err := conn.PublishMsg(msg); err != nil {
				return err
			}
		}
	}

	msg.Header.Set("Nats-Batch-Commit", "1")
	resp, err := conn.RequestMsgWithContext(ctx, msg)
	if err != nil {
		return err
	}
	return checkBatchAck(resp.Data, len(jobs))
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

func (n *natsQueue) StartWorker(_ context.Context, handle handler) error {
	messages := make(chan jetstream.Msg, heldJobs)
	for range slots {
		go func() {
			for m := range messages {
				handle(m.Data(), nil)
				if err := m.Ack(); err != nil {
					n.env.fail(err)
				}
			}
		}()
	}

	_, err := n.consumer.Consume(func(m jetstream.Msg) { messages <- m }, jetstream.PullMaxMessages(heldJobs))
	return err
}

func (n *natsQueue) Completed(ctx context.Context) (int, error) {
	info, err := n.consumer.Info(ctx)
	if err != nil {
		return 0, err
	}
	return int(info.AckFloor.Stream), nil
}
