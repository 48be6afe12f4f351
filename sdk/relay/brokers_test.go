package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// broker is the producer's side of a new table, stream, queue or topic.
type broker struct {
	url, name string
	args      []string
	// publish sends messages in one transaction, and commits or rolls back.
	publish func(commit bool, bodies ...string)
	// drained reports whether all messages are acknowledged. For RabbitMQ, it can be true while a
	// connected relay still holds unacknowledged messages.
	drained func() bool
	// rejected maps the bodies of the messages that were set aside to their reasons.
	rejected func() map[string]string
	// recreate deletes all messages and restarts their numbering.
	recreate func()
	// kill kills one of several servers, which then restarts. It is nil if there is only one.
	kill func()
}

func forEachBroker(t *testing.T, test func(*testing.T, *broker)) {
	t.Run("postgres", func(t *testing.T) { test(t, newPostgres(t)) })
	t.Run("redis", func(t *testing.T) { test(t, newRedis(t)) })
	t.Run("rabbitmq", func(t *testing.T) { test(t, newRabbit(t)) })
	t.Run("kafka", func(t *testing.T) { test(t, newKafka(t)) })
}

func newPostgres(t *testing.T) *broker {
	return newPostgresAt(t, requireEnv(t, "ORRERY_TEST_POSTGRES"))
}

func newPostgresAt(t *testing.T, address string) *broker {
	ctx, b := context.Background(), &broker{url: address, name: "public." + uniqueName()}
	b.args = []string{"postgres", "--table", b.name, "--claim-timeout=1s"}
	conn, err := pgx.Connect(ctx, b.url)
	check(t, err)
	exec := func(sql string, args ...any) {
		_, err := conn.Exec(ctx, sql, args...)
		check(t, err)
	}
	schema, err := outboxSchema(b.name)
	check(t, err)
	exec(schema)
	t.Cleanup(func() { exec("DROP TABLE " + b.name); conn.Close(ctx) })
	b.recreate = func() { exec("TRUNCATE " + b.name + " RESTART IDENTITY") }
	b.publish = func(commit bool, bodies ...string) {
		exec("BEGIN")
		exec("INSERT INTO "+b.name+" (job) SELECT unnest($1::text[])::json", bodies)
		exec(map[bool]string{true: "COMMIT", false: "ROLLBACK"}[commit])
	}
	b.drained = func() (empty bool) {
		check(t, conn.QueryRow(ctx, "SELECT count(*) = 0 FROM "+b.name+" WHERE error IS NULL").Scan(&empty))
		return empty
	}
	b.rejected = func() (reasons map[string]string) {
		check(t, conn.QueryRow(ctx, "SELECT json_object_agg(job::text, error) FROM "+b.name+" WHERE error IS NOT NULL").Scan(&reasons))
		return reasons
	}
	return b
}

func redisClient(t *testing.T) *redis.Client {
	options, err := redis.ParseURL(requireEnv(t, "ORRERY_TEST_REDIS"))
	check(t, err)
	options.ReadTimeout = time.Minute
	c := redis.NewClient(options)
	t.Cleanup(func() { c.Close() })
	return c
}

func newRedis(t *testing.T) *broker {
	ctx, b := context.Background(), &broker{url: requireEnv(t, "ORRERY_TEST_REDIS"), name: uniqueName()}
	b.args = []string{"redis", "--stream", b.name, "--claim-timeout=1s"}
	c := redisClient(t)
	b.recreate = func() { check(t, c.Del(ctx, b.name, b.name+".rejected").Err()) }
	t.Cleanup(b.recreate)
	b.publish = func(commit bool, bodies ...string) {
		pipe := c.Pipeline()
		pipe.Do(ctx, "MULTI")
		for _, body := range bodies {
			pipe.Do(ctx, "XADD", b.name, "1-*", "job", body) // these IDs repeat in a recreated stream
		}
		pipe.Do(ctx, map[bool]string{true: "EXEC", false: "DISCARD"}[commit])
		_, err := pipe.Exec(ctx)
		check(t, err)
	}
	b.drained = func() bool {
		groups := c.XInfoGroups(ctx, b.name).Val()
		return len(groups) == 1 && groups[0].Pending == 0 && groups[0].Lag == 0
	}
	b.rejected = func() map[string]string {
		reasons := map[string]string{}
		for _, entry := range c.XRange(ctx, b.name+".rejected", "-", "+").Val() {
			body, _ := entry.Values["job"].(string)
			reasons[body] = entry.Values[reasonField].(string)
		}
		return reasons
	}
	return b
}

func rabbitChannel(t *testing.T) *amqp.Channel {
	conn, err := amqp.Dial(requireEnv(t, "ORRERY_TEST_RABBITMQ"))
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	ch, err := conn.Channel()
	check(t, err)
	return ch
}

func newRabbit(t *testing.T) *broker {
	b := &broker{url: requireEnv(t, "ORRERY_TEST_RABBITMQ"), name: uniqueName()}
	b.args = []string{"rabbitmq", "--queue", b.name}
	ch := rabbitChannel(t)
	check(t, ch.Tx())
	declare := func(name string) amqp.Queue {
		q, err := ch.QueueDeclare(name, true, false, false, false, nil)
		check(t, err)
		return q
	}
	remove := func(name string) {
		_, err := ch.QueueDelete(name, false, false, false)
		check(t, err)
	}
	declare(b.name)
	t.Cleanup(func() { remove(b.name); remove(b.name + ".rejected") })
	b.recreate = func() { remove(b.name); declare(b.name) }
	b.publish = func(commit bool, bodies ...string) {
		for _, body := range bodies {
			check(t, ch.Publish("", b.name, false, false, amqp.Publishing{MessageId: rand.Text(), DeliveryMode: amqp.Persistent, Body: []byte(body)}))
		}
		check(t, map[bool]func() error{true: ch.TxCommit, false: ch.TxRollback}[commit]())
	}
	b.drained = func() bool { return declare(b.name).Messages == 0 }
	reasons := map[string]string{}
	b.rejected = func() map[string]string {
		for range declare(b.name + ".rejected").Messages {
			d, _, err := ch.Get(b.name+".rejected", true)
			check(t, err)
			reasons[string(d.Body)] = d.Headers[reasonField].(string)
		}
		return reasons
	}
	return b
}

// kafkaAddr returns a broker's address and the shortest session timeout that it allows.
func kafkaAddr(t *testing.T) (string, time.Duration) {
	if addr := os.Getenv("ORRERY_TEST_KAFKA"); addr != "" {
		return addr, 6 * time.Second
	}
	return startFakeKafka(t).ListenAddrs()[0], time.Second
}

func startFakeKafka(t *testing.T) *kfake.Cluster {
	fake, err := kfake.NewCluster(kfake.GroupMinSessionTimeout(time.Second))
	check(t, err)
	t.Cleanup(fake.Close)
	return fake
}

func kafkaClient(t *testing.T, addr string, options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(addr), kgo.MetadataMinAge(10*time.Millisecond))...)
	check(t, err)
	t.Cleanup(c.Close)
	return c
}

func (b *broker) kafkaAdmin(t *testing.T) *kadm.Client {
	return kadm.NewClient(kafkaClient(t, strings.TrimPrefix(b.url, "kafka://")))
}

func newKafka(t *testing.T) *broker {
	addr, session := kafkaAddr(t)
	b := newKafkaTopic(t, addr, session)
	if dir := os.Getenv("ORRERY_TEST_KAFKA_DIR"); dir != "" {
		b.kill = func() { killCoordinator(t, addr, dir, b.name) }
	}
	return b
}

// killCoordinator kills the broker that stores a group's offsets. The script relay.sh restarts it.
func killCoordinator(t *testing.T, addr, dir, group string) {
	admin := kadm.NewClient(kafkaClient(t, addr))
	waitForReplicas(t, admin)
	t.Cleanup(func() { waitForReplicas(t, admin) })

	coordinator := admin.FindGroupCoordinators(t.Context(), group)[group]
	check(t, coordinator.Err)
	text, err := os.ReadFile(filepath.Join(dir, fmt.Sprint(coordinator.NodeID, ".pid")))
	check(t, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	check(t, err)
	server, err := os.FindProcess(pid)
	check(t, err)
	check(t, server.Kill())
}

func waitForReplicas(t *testing.T, admin *kadm.Client) {
	waitFor(t, "all replicas to be in sync", func() bool {
		topics, err := admin.ListTopicsWithInternal(context.Background())
		inSync := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == len(p.Replicas) })
		return inSync
	})
}

func newKafkaTopic(t *testing.T, addr string, session time.Duration) *broker {
	const partitions = 3
	ctx, b := t.Context(), &broker{url: "kafka://" + addr, name: uniqueName()}
	b.args = []string{"kafka", "--topic", b.name, "--group", b.name, fmt.Sprint("--claim-timeout=", session)}
	admin, timestamp := kadm.NewClient(kafkaClient(t, addr)), time.Now()
	var producer *kgo.Client
	var lastOffsets map[int32]int64
	b.recreate = func() {
		_, _ = admin.DeleteTopic(ctx, b.name)
		_, err := admin.CreateTopic(ctx, partitions, -1, nil, b.name)
		check(t, err)
		producer = kafkaClient(t, addr,
			kgo.TransactionalID(uniqueName()),
			kgo.RecordPartitioner(kgo.ManualPartitioner()),
			// Wait for a new topic to reach all brokers, and for a killed broker to be replaced.
			kgo.UnknownTopicRetries(-1),
			kgo.TransactionTimeout(5*time.Minute),
			kgo.RetryTimeout(2*time.Minute),
			kgo.RequestRetries(100),
		)
		lastOffsets = map[int32]int64{}
	}
	b.recreate()
	b.publish = func(commit bool, bodies ...string) {
		var records []*kgo.Record
		for i, body := range bodies {
			records = append(records, &kgo.Record{Topic: b.name, Partition: int32(i % partitions), Value: []byte(body), Timestamp: timestamp})
		}
		check(t, producer.BeginTransaction())
		check(t, producer.ProduceSync(ctx, records...).FirstErr())
		check(t, producer.EndTransaction(ctx, kgo.TransactionEndTry(commit)))
		for _, r := range records {
			if commit {
				lastOffsets[r.Partition] = r.Offset + 1 // the transaction's marker
			}
		}
	}
	b.drained = func() bool {
		offsets, _ := admin.FetchOffsets(ctx, b.name)
		for partition, last := range lastOffsets {
			if offsets[b.name][partition].At <= last {
				return false
			}
		}
		return true
	}
	b.rejected = func() map[string]string { return readRejectedRecords(t, addr, b.name+".rejected") }
	return b
}

func readRejectedRecords(t *testing.T, addr, topic string) map[string]string {
	c := kafkaClient(t, addr, kgo.ConsumeTopics(topic))
	ends, err := kadm.NewClient(c).ListEndOffsets(t.Context(), topic)
	check(t, err)
	reasons := map[string]string{}
	for next := int64(0); next < ends[topic][0].Offset; {
		for _, r := range c.PollFetches(t.Context()).Records() {
			reasons[string(r.Value)], next = string(r.Headers[0].Value), r.Offset+1
		}
	}
	return reasons
}
