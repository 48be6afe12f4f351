package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const gapCheckInterval = 5 * time.Second

// addGap reports the offsets between a partition's position and logStart, its oldest offset. Kafka
// has deleted them, and the client skips them without an error. The report is a rejected message, so
// the relay stores it before it commits an offset beyond the gap.
func (s *kafkaSource) addGap(partition int32, logStart int64) {
	first, isAssigned := s.positions.get(partition)
	if !isAssigned || first >= logStart {
		return
	}
	s.positions.set(partition, logStart)

	last := logStart - 1
	gap := &message{
		receipt: &kgo.Record{
			Topic:       s.cfg.name,
			Partition:   partition,
			Offset:      last,
			LeaderEpoch: -1, // unknown
		},
	}
	if first < 0 {
		// Without a committed offset, the deleted records may all have jobs. The relay only commits
		// logStart, so that it can detect a later gap.
		gap.outcome = accepted
	} else {
		gap.id = fmt.Sprintf("%d/%d-%d", partition, first, last)
		gap.reason = fmt.Sprintf("Kafka deleted offsets %d to %d of partition %d before the consumer group %s committed them, "+
			"so their jobs may not exist; publish those records again, and raise the topic's retention",
			first, last, partition, s.cfg.group)
	}
	s.uncommitted = append(s.uncommitted, gap)
}

// checkForGaps finds the gaps that no record follows, which a fetch does not reveal.
func (s *kafkaSource) checkForGaps(ctx context.Context) {
	// A buffered record is not lost, even if Kafka has deleted it.
	if time.Since(s.lastGapCheck) < gapCheckInterval || s.client.BufferedFetchRecords() > 0 {
		return
	}

	// An unavailable broker must not stop the other partitions. A later check covers its partitions.
	ctx, cancel := context.WithTimeout(ctx, fetchWait)
	defer cancel()
	starts, _ := kadm.NewClient(s.client).ListStartOffsets(ctx, s.cfg.name)
	s.lastGapCheck = time.Now()

	for partition, start := range starts[s.cfg.name] {
		if start.Err == nil {
			s.addGap(partition, start.Offset)
		}
	}
}

// positions tracks the next offset of each assigned partition. The offset is negative if the group
// has never committed one, or if Kafka has expired it. It is safe for concurrent use.
type positions struct {
	mu   sync.Mutex
	next map[int32]int64
}

func (p *positions) get(partition int32) (offset int64, isAssigned bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset, isAssigned = p.next[partition]
	return offset, isAssigned
}

func (p *positions) set(partition int32, offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = map[int32]int64{}
	}
	p.next[partition] = offset
}

func (p *positions) remove(partitions []int32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, partition := range partitions {
		delete(p.next, partition)
	}
}
