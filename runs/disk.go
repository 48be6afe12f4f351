package runs

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/job"
	"github.com/orrery-io/orrery/leader"
)

const (
	// lowDiskBytes is the largest transition that is proposed while disk space is low.
	lowDiskBytes = 32 << 10
	// A transition that stops a run stores no new data if it needs at most stopBytes, plus
	// stopBytesPerRow for each step, item, job or run that it changes.
	stopBytes       = 8 << 10
	stopBytesPerRow = 1 << 10
)

// waitsForDisk reports whether x must wait until the cluster has disk space again. Large
// transitions wait at the low level and all others at the critical level, because one run can
// write any amount of data. Transitions that stop a run and store no new data never wait.
func waitsForDisk(x *turn, level disk.Level) bool {
	c := x.command
	if level == disk.OK || level == disk.Low && c.Msgsize() <= lowDiskBytes || x.aborts {
		return false
	}
	stops := x.run.State == job.RunStopping || slices.ContainsFunc(x.run.Inbox, func(m job.RunMessage) bool { return m.Word == job.RunCancel })
	rows := len(c.Change.Steps) + len(c.Change.Items) + len(c.StopJobs) + len(c.StopRuns)
	return !stops || len(c.Jobs)+len(c.Runs) > 0 || c.Msgsize() > stopBytes+rows*stopBytesPerRow
}

// park sets a run aside until the disk level is better than level, or the run receives a message.
// Polling such runs instead would keep a shard too busy to process a cancellation.
func (s *shard) park(id job.ID, level disk.Level) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parked[level] == nil {
		s.parked[level] = make(map[job.ID]struct{})
	}
	s.parked[level][id] = struct{}{}
}

// resumeParked queues parked runs again when disk space returns, until ctx ends.
func (t *term) resumeParked(ctx context.Context, _ uint64) error {
	for leader.Sleep(ctx, time.Second) {
		for level := t.DiskLevel() + 1; level <= disk.Critical; level++ {
			for _, s := range t.shards {
				s.mu.Lock()
				parked := s.parked[level]
				s.parked[level] = nil
				s.mu.Unlock()
				for id := range parked {
					s.add(id)
				}
			}
		}
	}
	return nil
}
