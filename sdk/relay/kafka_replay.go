package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// defaultKeyLifetime is the default of the cluster's idempotency_key_lifetime setting.
const defaultKeyLifetime = 24 * time.Hour

// checkStart returns an error if starting at the oldest record could repeat jobs.
//
// Kafka expires a group's offsets, by default a week after its last relay has stopped. Starting at the
// oldest record is safe only while that record's idempotency key would still exist.
func (s *kafkaSource) checkStart(ctx context.Context) error {
	admin := kadm.NewClient(s.client)
	topic, group := s.cfg.name, s.cfg.group
	topics, err := admin.ListTopics(ctx, topic)
	if err := errors.Join(err, topics.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	committed, err := admin.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("consumer group %s: %w", group, err)
	}

	withoutOffset := slices.DeleteFunc(topics[topic].Partitions.Numbers(), func(partition int32) bool {
		offset, isListed := committed.Lookup(topic, partition)
		return isListed && offset.At >= 0
	})
	if len(withoutOffset) == 0 {
		return nil // the calls below would fail while any partition is unavailable
	}

	oldest, err := admin.ListStartOffsets(ctx, topic)
	if err := errors.Join(err, oldest.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}
	firstRecent, err := admin.ListOffsetsAfterMilli(ctx, time.Now().Add(-defaultKeyLifetime).UnixMilli(), topic)
	if err := errors.Join(err, firstRecent.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", topic, err)
	}

	for _, partition := range withoutOffset {
		if oldest[topic][partition].Offset < firstRecent[topic][partition].Offset {
			return fmt.Errorf("the topic %[1]s has records that are more than a day old, and the consumer group %[2]s has no offset for it, "+
				"so they may already have jobs; to relay them all, start the relay once with --from-beginning; "+
				"to skip some, first run `kafka-consumer-groups.sh --bootstrap-server HOST:PORT --group %[2]s --topic %[1]s "+
				"--reset-offsets --execute --to-datetime TIME`", topic, group)
		}
	}
	return nil
}
