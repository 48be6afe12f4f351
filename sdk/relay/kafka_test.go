package main

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// failProduce makes non-transactional writes fail with cause until restore is called. The tests
// publish in transactions, so only the relay is affected.
func failProduce(fake *kfake.Cluster, cause *kerr.Error) (restore func()) {
	var restored atomic.Bool
	fake.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		fake.KeepControl()
		req, resp := r.(*kmsg.ProduceRequest), r.ResponseKind().(*kmsg.ProduceResponse)
		if req.TransactionID != nil || restored.Load() {
			return nil, nil, false
		}
		partition := kmsg.NewProduceResponseTopicPartition()
		partition.ErrorCode = cause.Code
		resp.Topics = []kmsg.ProduceResponseTopic{{
			Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID, Partitions: []kmsg.ProduceResponseTopicPartition{partition},
		}}
		return resp, nil, true
	})
	return func() { restored.Store(true) }
}

func TestKafkaContinuesIfSettingAsideFails(t *testing.T) {
	requireEnv(t, "ORRERY_TEST_LONG")
	for _, cause := range []*kerr.Error{kerr.TopicAuthorizationFailed, kerr.NotEnoughReplicas} {
		t.Run(cause.Message, func(t *testing.T) {
			t.Parallel()
			fake := startFakeKafka(t)
			b, c := newKafkaTopic(t, fake.ListenAddrs()[0], time.Second), startCluster(t, 1)
			restore := failProduce(fake, cause)
			b.publish(true, "invalid")
			r := startRelay(t, os.Args[0], b, c.Addrs()[0])
			r.waitForLog(t, cause.Message)
			r.waitForLog(t, "--rejected")

			b.publish(true, jobMessage("same partition"), jobMessage("other partition"))
			waitFor(t, "the other partition's job", func() bool { return c.jobCounts(t)["other partition"] == 1 })
			restore()
			waitFor(t, "the acknowledgments", b.drained)
			c.waitForJobs(t, map[string]int{"same partition": 1, "other partition": 1})
			if b.rejected()["invalid"] == "" {
				t.Error("the invalid record was not set aside")
			}
		})
	}
}

func TestKafkaRecreatesRejectedTopic(t *testing.T) {
	requireEnv(t, "ORRERY_TEST_LONG")
	addr, session := kafkaAddr(t)
	b, c := newKafkaTopic(t, addr, session), startCluster(t, 1)
	startRelay(t, os.Args[0], b, c.Addrs()[0])
	for range 2 {
		b.publish(true, "invalid")
		waitFor(t, "the acknowledgment", b.drained)
		_, err := kadm.NewClient(kafkaClient(t, addr)).DeleteTopic(t.Context(), b.name+".rejected")
		check(t, err)
	}
}

func TestKafkaWaitsForMissingTopic(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	admin := b.kafkaAdmin(t)
	_, err := admin.DeleteTopic(t.Context(), b.name)
	check(t, err)

	r := startRelay(t, os.Args[0], b, c.Addrs()[0])
	r.waitForLog(t, "topic "+b.name+": UNKNOWN_TOPIC_OR_PARTITION")
	topics, err := admin.ListTopics(t.Context())
	check(t, err)
	if topics.Has(b.name) {
		t.Error("the relay created the topic")
	}

	b.recreate()
	b.publish(true, jobMessage("a"))
	c.waitForJobs(t, map[string]int{"a": 1})
}
