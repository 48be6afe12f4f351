package logstore

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// A sample is the mean duration of the writes that finished in one sampleInterval. A disk becomes slow
// when three quarters of the last sampleCount samples reach slowWrite, and recovers when three quarters
// are below it. A single stall of any length is only one sample.
const (
	sampleInterval = time.Second
	sampleCount    = 20
	slowWrite      = 250 * time.Millisecond
	// slowDiskProbation is how long a disk counts as recently slow after it has recovered.
	slowDiskProbation = 10 * time.Minute
)

// DiskSpeed summarizes the recent writes to the log. It is part of the node protocol.
type DiskSpeed struct {
	// Latency is the median sample.
	Latency time.Duration `json:"latency,omitempty"`
	Slow    bool          `json:"slow,omitempty"`
	// RecentlySlow is true while Slow is, and for ten minutes afterward.
	RecentlySlow bool `json:"recently_slow,omitempty"`
}

// latencyTracker derives a DiskSpeed from the durations of writes. It is safe for concurrent use.
type latencyTracker struct {
	mu         sync.Mutex
	total      time.Duration // of the writes since the last sample
	writes     int
	samples    [sampleCount]time.Duration // newest first
	speed      DiskSpeed
	lastSlowAt time.Time
}

func (t *latencyTracker) observe(took time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.total += took
	t.writes++
}

// needsProbe reports whether the disk is suspect and no write is available for the next sample.
func (t *latencyTracker) needsProbe() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.writes == 0 && slices.Max(t.samples[:]) >= slowWrite
}

// takeSample turns the writes since the previous call into a sample, and recomputes t.speed. An
// interval without writes adds no sample.
func (t *latencyTracker) takeSample(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.writes > 0 {
		copy(t.samples[1:], t.samples[:])
		t.samples[0] = t.total / time.Duration(t.writes)
		t.total = 0
		t.writes = 0
	}

	sorted := t.samples
	slices.Sort(sorted[:])
	t.speed.Latency = sorted[sampleCount/2]
	lowerQuartile, upperQuartile := sorted[sampleCount/4], sorted[sampleCount*3/4-1]
	// If neither case matches, the samples are mixed, and Slow keeps its value so that it does not flap.
	switch {
	case lowerQuartile >= slowWrite:
		t.speed.Slow = true
	case upperQuartile < slowWrite:
		t.speed.Slow = false
	}

	if t.speed.Slow {
		t.lastSlowAt = now
	}
	t.speed.RecentlySlow = now.Sub(t.lastSlowAt) < slowDiskProbation
}

// DiskSpeed returns the latest result of MonitorDisk.
func (s *Store) DiskSpeed() DiskSpeed {
	s.latency.mu.Lock()
	defer s.latency.mu.Unlock()
	return s.latency.speed
}

// MonitorDisk measures the disk's speed until ctx is done. After a slow write, an idle node probes its
// disk until it is fast again. A healthy disk gets no extra writes.
func (s *Store) MonitorDisk(ctx context.Context, log *slog.Logger) {
	for ctxutil.Tick(ctx, sampleInterval) {
		if s.latency.needsProbe() {
			if err := s.Probe(); err != nil {
				log.DebugContext(ctx, "cannot measure the speed of the disk", obs.Err(err))
			}
		}

		wasSlow := s.DiskSpeed().Slow
		s.latency.takeSample(time.Now())
		speed := s.DiskSpeed()
		switch {
		case speed.Slow && !wasSlow:
			log.WarnContext(ctx, "writes to the disk are slow", obs.Elapsed(speed.Latency))
		case wasSlow && !speed.Slow:
			log.InfoContext(ctx, "writes to the disk are no longer slow")
		}
	}
}

// Probe makes a small durable write. Like SetSightings, it has no deadline, because Raft does not wait
// for it. It fails if another probe is in flight.
func (s *Store) Probe() error {
	const syncs = 2 // bbolt syncs twice per transaction, and the journal only once per write
	if !s.probeMu.TryLock() {
		return errors.New("the previous test write has not finished")
	}
	defer s.probeMu.Unlock()

	start := time.Now()
	err := s.Backend.SetUint64(keyProbe, 0)
	s.latency.observe(time.Since(start) / syncs)
	return err
}
