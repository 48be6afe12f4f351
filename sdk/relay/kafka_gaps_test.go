package main

import (
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// deleteRecords empties a topic as its retention policy would.
func deleteRecords(t *testing.T, b *broker) {
	admin := b.kafkaAdmin(t)
	waitForMarkers(t, b)
	ends, err := admin.ListEndOffsets(t.Context(), b.name)
	check(t, err)
	waitFor(t, "all replicas to delete the records", func() bool {
		deleted, err := admin.DeleteRecords(t.Context(), ends.Offsets())
		return err == nil && deleted.Error() == nil
	})
}

// waitForMarkers waits for the markers that Kafka writes after it has acknowledged the end of a transaction.
func waitForMarkers(t *testing.T, b *broker) {
	admin := b.kafkaAdmin(t)
	waitFor(t, "the transaction markers", func() bool {
		stable, _ := admin.ListCommittedOffsets(t.Context(), b.name)
		ends, err := admin.ListEndOffsets(t.Context(), b.name)
		return err == nil && ends.Error() == nil && stable[b.name][0].Offset == ends[b.name][0].Offset
	})
}

// waitForCommit waits until the group's offset in the first partition is want. Each record and each
// end of a transaction takes one offset.
func waitForCommit(t *testing.T, b *broker, want int64) {
	t.Helper()
	admin := b.kafkaAdmin(t)
	waitFor(t, "the committed offset", func() bool {
		offsets, _ := admin.FetchOffsets(t.Context(), b.name)
		return offsets[b.name][0].At == want
	})
}

func checkOneGapReported(t *testing.T, b *broker, r process, offsets string) {
	t.Helper()
	want := "Kafka deleted offsets " + offsets + " of partition 0"
	r.waitForLog(t, want)
	interrupt(t, r)
	if got := strings.Count(r.output(), "Kafka deleted"); got != 1 {
		t.Errorf("the log has %d reports, want 1", got)
	}
	if got := b.rejected(); !strings.Contains(got[""], want) {
		t.Errorf("set aside %q, want %q", got, want)
	}
}

func TestKafkaReportsRecordsDeletedWhileStopped(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	b.publish(true, jobMessage("read"))
	r := startRelay(t, os.Args[0], b, c.Addrs()[0])
	waitForCommit(t, b, 2)
	interrupt(t, r)

	b.publish(true, jobMessage("deleted"))
	deleteRecords(t, b)
	b.publish(true, jobMessage("kept"))

	r = startRelay(t, os.Args[0], b, c.Addrs()[0])
	c.waitForJobs(t, map[string]int{"read": 1, "kept": 1})
	checkOneGapReported(t, b, r, "2 to 3")
}

// A group has no offset before its first commit, and after it has been empty for a week.
func TestKafkaReportsNoLossWithoutOffset(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	b.publish(true, jobMessage("deleted"))
	deleteRecords(t, b)

	r := drainTopic(t, b, c, b.name)
	if got := strings.Count(r.output(), "no committed offset"); got != 1 {
		t.Errorf("the log has %d warnings, want 1", got)
	}
	if got := b.rejected(); len(got) > 0 {
		t.Errorf("set aside: %q", got)
	}
}

// startGroup runs a relay on an empty topic until it has committed its start position.
func startGroup(t *testing.T, b *broker, c *cluster) {
	admin := b.kafkaAdmin(t)
	r := startRelay(t, os.Args[0], b, c.Addrs()[0])
	waitFor(t, "the start position", func() bool {
		offsets, _ := admin.FetchOffsets(t.Context(), b.name)
		start, found := offsets.Lookup(b.name, 0)
		return found && start.At == 0
	})
	interrupt(t, r)
}

func TestKafkaReportsEmptiedPartitionThatWasNeverRead(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	startGroup(t, b, c)
	b.publish(true, jobMessage("deleted"))
	deleteRecords(t, b)

	checkOneGapReported(t, b, startRelay(t, os.Args[0], b, c.Addrs()[0]), "0 to 1")
	waitForCommit(t, b, 2)
}

func TestKafkaReportsRecordsDeletedWhileRunning(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	var allowed atomic.Bool
	addr := startFilter(t, c, func([]byte) int {
		if allowed.Load() {
			return 0
		}
		return 413
	})
	b.publish(true, jobMessage("postponed"))
	waitForMarkers(t, b)
	r := startRelay(t, os.Args[0], b, addr)
	waitFor(t, "a paused partition", func() bool { return strings.Count(r.output(), "message postponed") > 1 })

	b.publish(true, jobMessage("deleted"))
	deleteRecords(t, b)
	b.publish(true, jobMessage("kept"))
	allowed.Store(true)

	c.waitForJobs(t, map[string]int{"postponed": 1, "kept": 1})
	checkOneGapReported(t, b, r, "2 to 3")
}

func TestKafkaDoesNotReportFinishedTransactions(t *testing.T) {
	b, c := newKafka(t), startCluster(t, 1)
	r := startRelay(t, os.Args[0], b, c.Addrs()[0])
	b.publish(true, jobMessage("before"))
	b.publish(false, jobMessage("aborted"))
	waitForCommit(t, b, 4)
	interrupt(t, r)

	deleteRecords(t, b)
	b.publish(false, jobMessage("aborted"))
	b.publish(true, jobMessage("after"))
	startRelay(t, os.Args[0], b, c.Addrs()[0])

	waitForCommit(t, b, 8)
	c.waitForJobs(t, map[string]int{"before": 1, "after": 1})
	if got := b.rejected(); len(got) > 0 {
		t.Errorf("set aside: %q", got)
	}
}

// With --binary, the report's empty body would be a valid job.
func TestKafkaRetriesReportOfDeletedRecords(t *testing.T) {
	fake := startFakeKafka(t)
	b, c := newKafkaTopic(t, fake.ListenAddrs()[0], time.Second), startCluster(t, 1)
	startGroup(t, b, c)
	b.publish(true, "deleted")
	deleteRecords(t, b)
	restore := failProduce(fake, kerr.NotEnoughReplicas)

	r := startRelay(t, os.Args[0], b, c.Addrs()[0], "--type=echo", "--binary")
	r.waitForLog(t, kerr.NotEnoughReplicas.Message)
	restore()

	checkOneGapReported(t, b, r, "0 to 1")
	c.waitForJobs(t, map[string]int{})
}
