package main

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var binaryFlags = []string{"--type=echo", "--binary"}

// drainTopic runs a relay until it has committed all records of a topic's first partition.
func drainTopic(t *testing.T, b *broker, c *cluster, topic string, flags ...string) process {
	admin := b.kafkaAdmin(t)
	r := startRelay(t, os.Args[0], b, c.Addrs()[0], append([]string{"--topic", topic}, flags...)...)
	waitFor(t, "the committed offset", func() bool {
		offsets, _ := admin.FetchOffsets(t.Context(), b.name)
		ends, _ := admin.ListEndOffsets(t.Context(), topic)
		end := ends[topic][0].Offset
		return end > 0 && offsets[topic][0].At == end
	})
	interrupt(t, r)
	return r
}

// deleteGroup removes the group's offsets, as their expiry would.
func deleteGroup(t *testing.T, b *broker) {
	admin := b.kafkaAdmin(t)
	waitFor(t, "the group's deletion", func() bool {
		deleted, err := admin.DeleteGroup(t.Context(), b.name)
		return err == nil && deleted.Err == nil
	})
}

func checkJobTotal(t *testing.T, c *cluster, want int) {
	t.Helper()
	if got := c.jobCounts(t); got[""] != want {
		t.Errorf("got the jobs %v, want %d", got, want)
	}
}

func TestKafkaRejectsNullValues(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	producer := kafkaClient(t, strings.TrimPrefix(b.url, "kafka://"),
		kgo.DefaultProduceTopic(b.name), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Value: nil}, &kgo.Record{Value: []byte{}}).FirstErr())

	drainTopic(t, b, c, b.name, binaryFlags...)
	checkJobTotal(t, c, 1) // an empty value is a valid binary payload
	if got := b.rejected()[""]; !strings.Contains(got, "null") {
		t.Errorf("got the reason %q", got)
	}
}

func TestKafkaDoesNotReplayStubs(t *testing.T) {
	addr := startFakeKafka(t).ListenAddrs()[0]
	b, c := newKafkaTopic(t, addr, time.Second), startCluster(t, 1)
	large := make([]byte, 1_020_000) // more than the relay's client can write
	rand.Read(large)
	producer := kafkaClient(t, addr, kgo.ProducerBatchMaxBytes(2<<20), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: b.name, Value: large}).FirstErr())

	drainTopic(t, b, c, b.name)
	if got := b.rejected()[""]; !strings.Contains(got, "body was dropped") {
		t.Errorf("got the reason %q", got)
	}

	drainTopic(t, b, c, b.name+".rejected", binaryFlags...)
	checkJobTotal(t, c, 0)
}

func TestKafkaReplaysRepeatedCopiesOnce(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	b.publish(true, "invalid")
	b.publish(true, "invalid")
	waitForMarkers(t, b)
	drainTopic(t, b, c, b.name)
	deleteGroup(t, b) // the relay sets both records aside again, as after a crash before its commit
	drainTopic(t, b, c, b.name)

	drainTopic(t, b, c, b.name+".rejected", binaryFlags...)
	checkJobTotal(t, c, 2)
}

func TestKafkaReplaysAgainAfterOffsetsExpire(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	admin, rejectedTopic := b.kafkaAdmin(t), b.name+".rejected"
	b.publish(true, "first")
	waitForMarkers(t, b)
	drainTopic(t, b, c, b.name)
	drainTopic(t, b, c, rejectedTopic, binaryFlags...)
	replayed, err := admin.ListEndOffsets(t.Context(), rejectedTopic)
	check(t, err)

	b.publish(true, "second")
	waitForMarkers(t, b)
	drainTopic(t, b, c, b.name)
	_, err = admin.DeleteRecords(t.Context(), replayed.Offsets())
	check(t, err)
	deleteGroup(t, b)

	later := startCluster(t, 1) // has none of the first replay's keys
	r := drainTopic(t, b, later, rejectedTopic, binaryFlags...)
	checkJobTotal(t, later, 1)
	if strings.Contains(r.output(), "Kafka deleted") {
		t.Error("the relay reported the replayed record as lost")
	}
}

func TestKafkaNeedsOffsetToReplayOldRecords(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	admin, rejectedTopic := b.kafkaAdmin(t), b.name+".rejected"
	_, err := admin.CreateTopic(t.Context(), 1, -1, map[string]*string{"retention.ms": new("-1")}, rejectedTopic)
	check(t, err)
	producer := kafkaClient(t, strings.TrimPrefix(b.url, "kafka://"), kgo.DefaultProduceTopic(rejectedTopic), kgo.UnknownTopicRetries(-1))
	publish := func(age time.Duration) {
		check(t, producer.ProduceSync(t.Context(), &kgo.Record{Value: []byte("body"), Timestamp: time.Now().Add(-age)}).FirstErr())
	}

	for _, age := range []time.Duration{8 * 24 * time.Hour, 0} {
		publish(age)
		r := startRelay(t, os.Args[0], b, c.Addrs()[0], append([]string{"--topic", rejectedTopic}, binaryFlags...)...)
		r.waitForLog(t, "--reset-offsets")
		interrupt(t, r)
		checkJobTotal(t, c, 0)
	}

	var start kadm.Offsets
	start.AddOffset(rejectedTopic, 0, 1, -1)
	check(t, admin.CommitAllOffsets(t.Context(), b.name, start))
	drainTopic(t, b, c, rejectedTopic, binaryFlags...)
	checkJobTotal(t, c, 1)
}

func TestKafkaRelaysOldRecordsOnlyFromBeginning(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	producer := kafkaClient(t, strings.TrimPrefix(b.url, "kafka://"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	publish := func(body string) {
		record := &kgo.Record{Topic: b.name, Value: []byte(body), Timestamp: time.Now().Add(-48 * time.Hour)}
		check(t, producer.ProduceSync(t.Context(), record).FirstErr())
	}
	wantRefusal := func(jobs int) {
		r := startRelay(t, os.Args[0], b, c.Addrs()[0], binaryFlags...)
		r.waitForLog(t, "--from-beginning")
		interrupt(t, r)
		checkJobTotal(t, c, jobs)
	}

	publish("first")
	wantRefusal(0)
	drainTopic(t, b, c, b.name, append(binaryFlags, "--from-beginning")...)
	publish("second")
	drainTopic(t, b, c, b.name, binaryFlags...) // the group has an offset
	checkJobTotal(t, c, 2)

	deleteGroup(t, b)
	wantRefusal(2)
}

func TestRedisDoesNotReplayReports(t *testing.T) {
	for _, field := range []string{"job", "*"} {
		s := &redisSource{cfg: &config{field: field}}
		report := redis.XMessage{ID: "1-0", Values: map[string]any{reasonField: "trimmed", originField: "0-1"}}
		if m := s.toMessage(report); m.outcome != rejected {
			t.Errorf("--field %s: the report became the message %s", field, m.body)
		}
	}
}

func TestRedisReplaysRepeatedCopiesOnce(t *testing.T) {
	ctx, b, server := t.Context(), newRedis(t), redisClient(t)
	cfg := &config{endpoint: endpoint{url: b.url}, name: b.name, rejected: b.name + ".rejected", group: "g", field: "*", batchSize: 10}
	fetch := func() (source, []*message) {
		connect, err := redisConnector(cfg)
		check(t, err)
		src, err := connect(ctx)
		check(t, err)
		t.Cleanup(src.Close)
		batch, err := src.Fetch(ctx)
		check(t, err)
		return src, batch
	}

	b.publish(true, "invalid", "invalid")
	src, batch := fetch()
	for _, m := range batch {
		m.reject("invalid")
	}
	check(t, src.Settle(ctx, batch))
	check(t, src.Settle(ctx, batch))
	if got := server.XLen(ctx, cfg.rejected).Val(); got != 4 {
		t.Fatalf("got %d copies, want 4", got)
	}

	cfg.name = cfg.rejected
	_, copies := fetch()
	bodies := map[string]string{}
	for _, m := range copies {
		bodies[format{}.key(m)] = string(m.body)
	}
	if len(bodies) != 2 {
		t.Errorf("got %d keys, want 2", len(bodies))
	}
	for _, body := range bodies {
		if want := `{"job":"invalid"}`; body != want {
			t.Errorf("got the body %s, want %s", body, want)
		}
	}
}
