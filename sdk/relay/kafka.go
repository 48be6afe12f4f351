package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync/atomic"
	"time"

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
	revoked     atomic.Bool // set if the group has taken partitions away since the last Fetch

	positions    positions
	lastGapCheck time.Time
}

// onAssigned receives the committed offsets of newly assigned partitions.
func (s *kafkaSource) onAssigned(_ context.Context, offsets map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	var withoutOffset []int32
	for partition, offset := range offsets[s.cfg.name] {
		next := offset.EpochOffset().Offset
		s.positions.set(partition, next)
		if next < 0 {
			withoutOffset = append(withoutOffset, partition)
		}
	}

	if len(withoutOffset) > 0 {
		slices.Sort(withoutOffset)
		slog.Warn("the consumer group has no committed offset, so the relay starts at the oldest record and cannot tell which records were relayed or deleted before",
			"group", s.cfg.group, "topic", s.cfg.name, "partitions", withoutOffset)
	}
	return offsets, nil
}

func (s *kafkaSource) onRevoked(_ context.Context, _ *kgo.Client, partitions map[string][]int32) {
	if len(partitions) > 0 {
		s.revoked.Store(true)
	}
	s.positions.remove(partitions[s.cfg.name])
}

// Fetch polls for new records, and returns them together with those that an earlier Settle left pending.
func (s *kafkaSource) Fetch(ctx context.Context) ([]*message, error) {
	// Each poll blocks rebalancing, so that its partitions stay assigned. The previous batch is now settled.
	s.client.AllowRebalance()
	pollCtx, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	fetches := s.client.PollRecords(pollCtx, s.cfg.batchSize)
	for _, failure := range fetches.Errors() {
		if !errors.Is(failure.Err, context.DeadlineExceeded) {
			return nil, failure.Err
		}
	}

	// The uncommitted records may belong to a partition that another relay now reads. Returning an error
	// makes this relay reconnect, which discards them.
	revoked := s.revoked.Swap(false)
	if revoked && len(s.uncommitted) > 0 {
		return nil, errors.New("partitions were reassigned while records were postponed")
	}

	for _, fetch := range fetches {
		for _, topic := range fetch.Topics {
			for _, partition := range topic.Partitions {
				s.addRecords(topic.TopicID, partition)
			}
		}
	}
	s.checkForGaps(ctx)
	if len(s.uncommitted) == 0 {
		return nil, s.checkTopics(ctx) // polling does not report unreachable brokers
	}

	batch := withOutcome(s.uncommitted, pending)
	if len(batch) == 0 {
		return nil, s.Settle(ctx, nil) // commits the transaction markers and start positions
	}
	// A record that already has a reason is known to be invalid. Skip its submission, so that Settle only
	// has to set it aside.
	for _, m := range batch {
		if m.reason != "" {
			m.outcome = rejected
		}
	}
	return batch, nil
}

// addRecords appends a message to s.uncommitted for each fetched record, and for any gap before it.
func (s *kafkaSource) addRecords(topicID [16]byte, fetched kgo.FetchPartition) {
	for _, record := range fetched.Records {
		s.addGap(record.Partition, min(fetched.LogStartOffset, record.Offset))
		s.positions.set(record.Partition, record.Offset+1)

		m := &message{
			id: fmt.Sprintf("%d/%d", record.Partition, record.Offset),
			// The topic ID distinguishes clusters and recreated topics. The timestamp does so
			// before Kafka 3.1, and when an offset is reused after an unclean leader election.
			origin:  fmt.Sprintf("kafka %s %x %d", record.Topic, topicID, record.Timestamp.UnixMilli()),
			body:    record.Value,
			receipt: record,
		}
		for _, header := range record.Headers {
			if header.Key == copyOfField {
				m.copyOf = string(header.Value)
			}
		}

		switch {
		case record.Attrs.IsControl():
			m.outcome = accepted // a transaction marker needs no job
		case record.Value == nil:
			m.reason = "the record's value is null, as in a tombstone or a relay's report; to create a job, publish a record with a value"
		}
		s.uncommitted = append(s.uncommitted, m)
	}
}

// Settle commits each partition up to its first pending record.
func (s *kafkaSource) Settle(ctx context.Context, batch []*message) error {
	postponed := s.setAsideAll(ctx, withOutcome(batch, rejected))

	var blocked []int32 // the partitions that have a pending record
	lastSettled := map[int32]*kgo.Record{}
	var remaining []*message
	for _, m := range s.uncommitted {
		record := m.receipt.(*kgo.Record)
		switch {
		case slices.Contains(blocked, record.Partition):
			remaining = append(remaining, m)
		case m.outcome == pending:
			blocked = append(blocked, record.Partition)
			remaining = append(remaining, m)
		default:
			lastSettled[record.Partition] = record
		}
	}
	s.uncommitted = remaining

	// Pause exactly the blocked partitions. With a nil argument, PauseFetchPartitions only lists the paused ones.
	paused := s.client.PauseFetchPartitions(nil)
	s.client.ResumeFetchPartitions(paused)
	if len(blocked) > 0 {
		s.client.PauseFetchPartitions(map[string][]int32{s.cfg.name: blocked})
	}

	if err := s.client.CommitRecords(ctx, slices.Collect(maps.Values(lastSettled))...); err != nil {
		return err
	}
	return postponed
}

// setAsideAll copies the invalid records to the topic for rejected records. At the first failure, it marks
// the remaining records as pending and returns a postponedError.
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
	copyOf := kgo.RecordHeader{Key: copyOfField, Value: []byte(m.identity())}

	err := s.client.ProduceSync(ctx, &kgo.Record{
		Topic:   s.cfg.rejected,
		Key:     original.Key,
		Value:   original.Value,
		Headers: append(slices.Concat(original.Headers, headers), copyOf),
	}).FirstErr()
	if errors.Is(err, kerr.MessageTooLarge) {
		headers[0].Value = []byte(m.reason + " (the body was dropped, because the record is too large to copy)")
		return s.client.ProduceSync(ctx, &kgo.Record{Topic: s.cfg.rejected, Headers: headers}).FirstErr()
	}
	return err
}

func (s *kafkaSource) Close() { s.client.CloseAllowingRebalance() }
