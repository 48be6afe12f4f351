package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// defaultKeyLifetime is the default of the cluster's idempotency_key_lifetime setting.
const defaultKeyLifetime = 24 * time.Hour

// checkReplayStart returns an error if a replay of rejected records could repeat an earlier replay's jobs.
//
// The topic keeps its records forever, but Kafka expires the group's offsets, by default a week after a
// replay. Starting at the oldest record is safe only while that record's idempotency key would still exist.
// The relay cannot delete the replayed records instead, because another group may need them.
func checkReplayStart(ctx context.Context, cfg *config, connection []kgo.Opt) error {
	// This client does not join the group, so a failed check does not rebalance the other relays.
	admin, err := kadm.NewOptClient(connection...)
	if err != nil {
		return err
	}
	defer admin.Close()

	oldest, err := admin.ListStartOffsets(ctx, cfg.name)
	if err := errors.Join(err, oldest.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", cfg.name, err)
	}
	firstRecent, err := admin.ListOffsetsAfterMilli(ctx, time.Now().Add(-defaultKeyLifetime).UnixMilli(), cfg.name)
	if err := errors.Join(err, firstRecent.Error()); err != nil {
		return fmt.Errorf("topic %s: %w", cfg.name, err)
	}
	committed, err := admin.FetchOffsets(ctx, cfg.group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return fmt.Errorf("consumer group %s: %w", cfg.group, err)
	}

	for partition, start := range oldest[cfg.name] {
		offset, isListed := committed.Lookup(cfg.name, partition)
		hasOffset := isListed && offset.At >= 0
		hasOldRecords := start.Offset < firstRecent[cfg.name][partition].Offset
		if hasOldRecords && !hasOffset {
			return fmt.Errorf("the topic %[1]s has records that are more than a day old, and the consumer group %[2]s has no offset for it, "+
				"so the relay cannot tell whether they were replayed before; stop the group's relays, run `kafka-consumer-groups.sh "+
				"--bootstrap-server HOST:PORT --group %[2]s --topic %[1]s --reset-offsets --execute --to-datetime TIME` and start them again, "+
				"where TIME is the end of the last replay in UTC, or 2000-01-01T00:00:00.000 if there was none",
				cfg.name, cfg.group)
		}
	}
	return nil
}
