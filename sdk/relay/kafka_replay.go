package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// isRejectedCopy reports whether a record in the topic NAME.rejected was set aside from the topic NAME.
func isRejectedCopy(record *kgo.Record) bool {
	originalTopic, hasSuffix := strings.CutSuffix(record.Topic, rejectedSuffix)
	return hasSuffix && slices.ContainsFunc(record.Headers, func(header kgo.RecordHeader) bool {
		return header.Key == originField && bytes.HasPrefix(header.Value, []byte(originalTopic+"/"))
	})
}

// deleteReplayed deletes the committed records of a topic for rejected records. Each of them has
// become a job or has been set aside again. That topic has no retention limit, while the group's
// offsets and the idempotency keys expire, so a later replay would otherwise repeat the jobs.
//
// Kafka can only delete all records before an offset. The relay therefore deletes nothing once it has
// read a record that is not its own copy, because other consumers may still need that record.
func (s *kafkaSource) deleteReplayed(ctx context.Context, committed []*kgo.Record) {
	if s.hasReadOriginal || !slices.ContainsFunc(committed, isRejectedCopy) {
		return
	}

	var ends kadm.Offsets
	for _, record := range committed {
		ends.Add(kadm.NewOffsetFromRecord(record))
	}
	deleted, err := kadm.NewClient(s.client).DeleteRecords(ctx, ends)
	if err := errors.Join(err, deleted.Error()); err != nil {
		slog.Error("cannot delete the replayed records, so a later replay can repeat their jobs; "+
			"delete them with kafka-delete-records.sh, and give the relay the Delete permission",
			"topic", s.cfg.name, "error", err)
	}
}
