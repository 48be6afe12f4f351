package main

import (
	"os"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// makeQuorumQueue replaces the broker's queue, and returns a function that inspects the new one.
func makeQuorumQueue(t *testing.T, b *broker, deliveryLimit int) func() amqp.Queue {
	ch := rabbitChannel(t)
	_, err := ch.QueueDelete(b.name, false, false, false)
	check(t, err)
	inspect := func() amqp.Queue {
		q, err := ch.QueueDeclare(b.name, true, false, false, false, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": deliveryLimit})
		check(t, err)
		return q
	}
	inspect()
	return inspect
}

func TestRabbitGracefulStopsRepeatNoMessage(t *testing.T) {
	const count = 4000
	b, c, ch := newRabbit(t), startCluster(t, 1), rabbitChannel(t)
	queue := makeQuorumQueue(t, b, 1000)
	for range count {
		check(t, ch.Publish("", b.name, false, false, amqp.Publishing{Body: []byte(jobMessage("a"))}))
	}
	waitFor(t, "the messages", func() bool { return queue().Messages == count })

	for queue().Messages > 0 {
		submitted := make(chan struct{}, count)
		addr := startFilter(t, c, func(body []byte) int {
			if len(body) > 0 {
				submitted <- struct{}{}
			}
			return 0
		})
		r := startRelay(t, os.Args[0], b, addr, "--allow-missing-id")
		<-submitted
		interrupt(t, r)
		waitFor(t, "the consumer to leave", func() bool { return queue().Consumers == 0 })
		waitFor(t, "the requeued messages", func() bool { return queue().Messages+c.jobCounts(t)["a"] >= count })
	}
	if got := c.jobCounts(t)["a"]; got != count {
		t.Errorf("%d messages created %d jobs", count, got)
	}
}

func TestRabbitKeepsMessagesThroughKillsDuringAnOutage(t *testing.T) {
	const deliveryLimit = 2
	b, c := newRabbit(t), startCluster(t, 3)
	queue := makeQuorumQueue(t, b, deliveryLimit)
	addr := c.Addrs()[0]

	// A running relay leaves the queue when the cluster has lost its quorum.
	r := startRelay(t, os.Args[0], b, addr)
	r.waitForLog(t, "connected")
	c.nodes[1].Kill()
	c.nodes[2].Kill()
	b.publish(true, slices.Repeat([]string{jobMessage("a")}, 50)...)
	waitFor(t, "the consumer to leave", func() bool { return queue().Consumers == 0 })

	// A new relay stays away, at first from a node without a leader, and then from a dead one.
	for range deliveryLimit + 2 {
		r.Kill()
		r = startRelay(t, os.Args[0], b, addr)
		r.waitForLog(t, "WARN")
		c.nodes[0].Kill()
	}
	for i := range c.nodes {
		c.startNode(t, i)
	}
	c.waitForJobs(t, map[string]int{"a": 50})
}
