package retention

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// sizeCheckInterval applies once the database has reached half of its limit.
	sizeCheckInterval     = time.Second
	idleSizeCheckInterval = 5 * time.Second
	// sizeMarginDivisor sets the target slightly below the limit, which leaves room for the data that
	// arrives between two checks.
	sizeMarginDivisor = 64

	// The size limit never removes work that finished more recently than this.
	minKeep       = 5 * job.Minute
	minKeepFailed = job.Hour

	// rescanDelayPerKeptRow limits how often rows that had to be kept are read again.
	rescanDelayPerKeptRow = 10 * time.Millisecond
	maxRescanDelay        = 10 * time.Minute
)

// SizeStatus returns the size of the database without its artifacts, and whether it exceeds
// retention_size although nothing more can be removed. Both are zero unless the service is leading.
func (s *Service) SizeStatus() (usedBytes int64, limitUnmet bool) {
	return s.usedBytes.Load(), s.sizeLimitUnmet.Load()
}

// evictionScan is a cursor over either the failed work or all other finished work. It moves past
// rows that must be kept, and starts over from time to time to check them again.
type evictionScan struct {
	query.FinishedScan
	keptRows int
	// A scan evicts either the recent results of schedules, or all other work. In the second case, spared
	// holds the recent results that it has passed.
	evictsRecent bool
	spared       map[query.RecentResult]bool
	// restartAt is when the scan starts over. It is set only after the scan has caught up, so that a
	// long series of kept rows cannot block progress. It is never postponed, because a steady supply of
	// kept rows would then prevent the restart.
	restartAt time.Time
	// The scan also starts over when one of these settings changes.
	limit       int64
	keyLifetime job.Duration
}

// The indexes of the scans, in order of eviction.
const (
	scanOrdinary = iota
	scanFailed
	scanRecent
	scanRecentFailed
)

func (s *evictionScan) restart() {
	*s = evictionScan{
		FinishedScan: query.FinishedScan{Failed: s.Failed},
		evictsRecent: s.evictsRecent,
		limit:        s.limit,
		keyLifetime:  s.keyLifetime,
	}
}

// selects reports whether the scan may evict a row, given the recent result that keeps the row and the
// error from looking it up. If the scan passes over a recent result, selects records it in s.spared.
func (s *evictionScan) selects(keptBy query.RecentResult, err error) bool {
	isRecent := keptBy.ID != 0
	if isRecent && !s.evictsRecent {
		if s.spared == nil {
			s.spared = map[query.RecentResult]bool{}
		}
		s.spared[keptBy] = true
	}
	return err == nil && isRecent == s.evictsRecent
}

// mayEvictRecent reports whether the scans have spared recent results, and all of those are still recent.
// Otherwise, the scans will find other work to evict when they start over.
func (s *Service) mayEvictRecent(scans []evictionScan) (found bool) {
	for i := range scans {
		for r := range scans[i].spared {
			if !s.machine.Query().IsRecent(r) {
				return false
			}
			found = true
		}
	}
	return found
}

// limitSizeLoop keeps the database within the retention_size setting.
func (s *Service) limitSizeLoop(ctx context.Context, _ uint64) error {
	defer s.usedBytes.Store(0)
	defer s.sizeLimitUnmet.Store(false)

	failed := query.FinishedScan{Failed: true}
	scans := []evictionScan{
		scanOrdinary:     {},
		scanFailed:       {FinishedScan: failed},
		scanRecent:       {evictsRecent: true},
		scanRecentFailed: {FinishedScan: failed, evictsRecent: true},
	}

	report := s.newEvictionLog()
	defer report.flush(ctx)
	for {
		wait, err := s.limitSize(ctx, scans)
		if err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "failed to limit the size of the database", obs.Err(err))
			wait = idleSizeCheckInterval
			for i := range scans {
				scans[i].restart()
			}
		}

		report.flushIfDue(ctx)
		if !ctxutil.Sleep(ctx, wait) {
			return nil
		}
	}
}

// measure returns the used size of the database without its artifacts, which have their own limit.
func (s *Service) measure(ctx context.Context, target int64) (int64, error) {
	artifacts := s.machine.ArtifactBytes()
	usage, err := s.machine.DiskUsage(ctx)
	exceedsTarget := target != model.SettingOff && usage.UsedBytes-artifacts > target
	if err == nil && exceedsTarget {
		// A deleted artifact keeps its pages until the next flush.
		err = s.machine.Flush(ctx)
		if err == nil {
			usage, err = s.machine.DiskUsage(ctx)
		}
	}

	artifacts = max(artifacts, s.machine.ArtifactBytes()) // an upload counts before it is stored
	return max(1, usage.UsedBytes-artifacts), err
}

// limitSize measures the database, removes at most the excess, and returns the time until the next step.
func (s *Service) limitSize(ctx context.Context, scans []evictionScan) (time.Duration, error) {
	settings := s.machine.Settings().EffectiveSettings()
	limit := settings.RetentionBytes
	target := limit - limit/sizeMarginDivisor
	used, err := s.measure(ctx, target)
	if err != nil {
		return 0, err
	}

	for i := range scans {
		if scan := &scans[i]; scan.limit != limit || scan.keyLifetime != settings.IdempotencyKeyLifetime {
			scan.limit = limit
			scan.keyLifetime = settings.IdempotencyKeyLifetime
			scan.restart()
		}
	}

	s.usedBytes.Store(used)
	if limit == model.SettingOff || used <= limit {
		s.sizeLimitUnmet.Store(false)
	}
	if limit == model.SettingOff || used < limit/2 {
		return idleSizeCheckInterval, nil
	}

	// Half of the limit is reserved for history. Otherwise, data that cannot be evicted, such as a
	// backlog or the event feed, could displace all of it.
	evictable := s.machine.HistoryBytes() - limit/2
	step := eviction{
		service:     s,
		now:         s.machine.Now(),
		keyLifetime: settings.IdempotencyKeyLifetime,
		excessBytes: min(used-target, evictable),
		inUse:       map[job.ID]bool{},
	}

	// fallsShort reports whether the step has run out of candidates while the database would still exceed the limit.
	fallsShort := func() bool { return !step.isFull() && used-step.bytes > limit }
	err = step.collect(ctx, &scans[scanOrdinary], minKeep)
	if err == nil && fallsShort() {
		step.excessBytes = min(used-limit, evictable) // evict failed work only down to the limit, not the lower target
		err = step.collectFailedThenRecent(ctx, scans)
		if err == nil && fallsShort() {
			s.sizeLimitUnmet.Store(true)
		}
	}
	if err == nil {
		err = step.apply(ctx)
	}

	if step.isFull() {
		return pauseBetweenSweepPages, err
	}
	if used > limit && step.rowsChosen() == 0 {
		return idleSizeCheckInterval, err
	}
	return sizeCheckInterval, err
}
