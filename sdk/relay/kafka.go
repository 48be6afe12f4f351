package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// kafkaSource reads the committed records of a topic as a member of a consumer group.
type kafkaSource struct {
	cfg    *config
	client *kgo.Client
	// uncommitted holds each partition's fetched records, starting with its first pending one.
	// Those partitions are paused, which limits the list to one batch for each.
	uncommitted []*message
	revoked     atomic.Bool
}

func (s *kafkaSource) onRevoked(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	if len(partitions) > 0 {
		s.revoked.Store(true)
	}
}

func (s *kafkaSource) Fetch(ctx context.Context) ([]*message, error) {
	s.client.AllowRebalance()
	pollCtx, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	fetches := s.client.PollRecords(pollCtx, s.cfg.batchSize)
	for _, e := range fetches.Errors() {
		if !errors.Is(e.Err, context.DeadlineExceeded) {
			return nil, e.Err
		}
	}
	revoked := s.revoked.Swap(false)
	if revoked && len(s.uncommitted) > 0 {
		return nil, errors.New("partitions were reassigned while records were postponed")
	}
	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			topic.EachRecord(func(r *kgo.Record) {
				// The topic ID distinguishes clusters and recreated topics. The timestamp does so
				// before Kafka 3.1, and when an offset is reused after an unclean leader election.
				origin := fmt.Sprintf("kafka %s %x %d", r.Topic, topic.TopicID, r.Timestamp.UnixMilli())
				id := fmt.Sprintf("%d/%d", r.Partition, r.Offset)
				s.uncommitted = append(s.uncommitted, &message{id: id, origin: origin, body: r.Value, receipt: r})
			})
		}
	}
	if len(s.uncommitted) == 0 {
		return nil, s.checkTopics(ctx) // polling does not report unreachable brokers
	}
	return withOutcome(s.uncommitted, pending), nil
}

// Settle commits each partition up to its first pending record.
func (s *kafkaSource) Settle(ctx context.Context, batch []*message) error {
	postponed := s.setAsideAll(ctx, withOutcome(batch, rejected))
	var blocked []int32
	var finished []*kgo.Record
	var remaining []*message
	for _, m := range s.uncommitted {
		switch r := m.receipt.(*kgo.Record); {
		case slices.Contains(blocked, r.Partition):
			remaining = append(remaining, m)
		case m.outcome == pending:
			blocked = append(blocked, r.Partition)
			remaining = append(remaining, m)
		default:
			finished = append(finished, r)
		}
	}
	s.uncommitted = remaining
	s.client.ResumeFetchPartitions(s.client.PauseFetchPartitions(nil))
	if len(blocked) > 0 {
		s.client.PauseFetchPartitions(map[string][]int32{s.cfg.name: blocked})
	}
	return cmp.Or(s.client.CommitRecords(ctx, finished...), postponed)
}

// setAsideAll stops at the first failure, marks the remaining records as pending and returns a postponedError.
func (s *kafkaSource) setAsideAll(ctx context.Context, invalid []*message) error {
	ctx, cancel := context.WithTimeout(ctx, sourceTimeout/2) // leaves time to commit the other records
	defer cancel()
	for i, m := range invalid {
		err := s.setAside(ctx, m)
		if err == nil {
			continue
		}
		for _, m := range invalid[i:] {
			m.outcome = pending
		}
		// The topic may have been deleted or moved to another broker.
		s.client.PurgeTopicsFromProducing(s.cfg.rejected)
		return postponedError{fmt.Errorf("cannot write the invalid record %s to the topic %s, so its partition is paused; "+
			"give the relay the Write permission and check that the topic is available and not compacted, or choose another topic with --rejected: %w",
			m.id, s.cfg.rejected, errors.Join(err, s.checkTopics(ctx)))}
	}
	return nil
}

// setAside copies a record to the topic for rejected records. If the copy is too large, setAside
// stores only the reason and the position of the original.
func (s *kafkaSource) setAside(ctx context.Context, m *message) error {
	original := m.receipt.(*kgo.Record)
	headers := []kgo.RecordHeader{
		{Key: reasonField, Value: []byte(m.reason)},
		{Key: originField, Value: []byte(original.Topic + "/" + m.id)},
	}
	err := s.client.ProduceSync(ctx, &kgo.Record{
		Topic: s.cfg.rejected, Key: original.Key, Value: original.Value, Headers: slices.Concat(original.Headers, headers),
	}).FirstErr()
	if errors.Is(err, kerr.MessageTooLarge) {
		return s.client.ProduceSync(ctx, &kgo.Record{Topic: s.cfg.rejected, Headers: headers}).FirstErr()
	}
	return err
}

func (s *kafkaSource) Close() { s.client.CloseAllowingRebalance() }
