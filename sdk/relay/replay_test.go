package main

import (
	"crypto/rand"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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
	rejectedTopic := b.name + ".rejected"
	b.publish(true, "first")
	waitForMarkers(t, b)
	drainTopic(t, b, c, b.name)
	drainTopic(t, b, c, rejectedTopic, binaryFlags...)

	b.publish(true, "second")
	waitForMarkers(t, b)
	drainTopic(t, b, c, b.name)
	deleteGroup(t, b)

	later := startCluster(t, 1) // has none of the first replay's keys
	r := drainTopic(t, b, later, rejectedTopic, binaryFlags...)
	checkJobTotal(t, later, 1)
	if strings.Contains(r.output(), "Kafka deleted") {
		t.Error("the relay reported the replayed record as lost")
	}
}

func TestKafkaDeletesOnlyItsOwnCopies(t *testing.T) {
	// The origins are those of the records in the topic. An empty origin stands for an application's record.
	for name, test := range map[string]struct {
		suffix    string
		origins   []string
		wantStart int64
	}{
		"copies":                  {".rejected", []string{"TOPIC/0/1", "TOPIC/0/2"}, 2},
		"application's topic":     {".rejected", []string{""}, 0},
		"shared topic":            {".rejected", []string{"", "TOPIC/0/1"}, 0},
		"copy from another topic": {".rejected", []string{"other/0/1"}, 0},
		"republished copy":        {".v2", []string{"TOPIC/0/1", "TOPIC.v2/0/1"}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b, c := newKafka(t), startCluster(t, 1)
			admin, topic := b.kafkaAdmin(t), b.name+test.suffix
			_, err := admin.CreateTopic(t.Context(), 1, -1, nil, topic)
			check(t, err)
			producer := kafkaClient(t, strings.TrimPrefix(b.url, "kafka://"), kgo.UnknownTopicRetries(-1))
			for _, origin := range test.origins {
				record := &kgo.Record{Topic: topic, Value: []byte("body")}
				if origin != "" {
					record.Headers = []kgo.RecordHeader{{Key: originField, Value: []byte(strings.Replace(origin, "TOPIC", b.name, 1))}}
				}
				check(t, producer.ProduceSync(t.Context(), record).FirstErr())
			}

			drainTopic(t, b, c, topic, binaryFlags...)
			checkJobTotal(t, c, len(test.origins))
			starts, err := admin.ListStartOffsets(t.Context(), topic)
			check(t, err)
			if got := starts[topic][0].Offset; got != test.wantStart {
				t.Errorf("the topic starts at offset %d, want %d", got, test.wantStart)
			}
		})
	}
}

func TestKafkaReportsUndeletedCopies(t *testing.T) {
	fake := startFakeKafka(t)
	fake.ControlKey(kmsg.DeleteRecords.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		resp := r.ResponseKind().(*kmsg.DeleteRecordsResponse)
		resp.Topics = []kmsg.DeleteRecordsResponseTopic{{
			Topic:      r.(*kmsg.DeleteRecordsRequest).Topics[0].Topic,
			Partitions: []kmsg.DeleteRecordsResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}},
		}}
		return resp, nil, true
	})
	b, c := newKafkaTopic(t, fake.ListenAddrs()[0], time.Second), startCluster(t, 1)
	b.publish(true, "invalid")
	drainTopic(t, b, c, b.name)

	r := drainTopic(t, b, c, b.name+".rejected", binaryFlags...)
	checkJobTotal(t, c, 1)
	if !strings.Contains(r.output(), "Delete permission") {
		t.Errorf("the relay did not report the failure:\n%s", r.output())
	}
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
