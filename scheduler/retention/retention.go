package retention

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/wallclock"
)

const (
	// sweepInterval is the pause between two searches for what may be forgotten.
	sweepInterval = time.Minute
	// sweepPageSize is how many ended jobs are looked at between two pauses, and
	// maxDeletesPerCommand how many one command removes.
	sweepPageSize        = 4000
	maxDeletesPerCommand = 500
	// pauseBetweenSweepPages leaves the database to others between two slices.
	pauseBetweenSweepPages = 50 * time.Millisecond
	// A sweep that has removed a quarter of what it looked at, or more, is followed by
	// the next one so many times sooner: jobs end faster than they are forgotten.
	backlogSweepSpeedup = 10
	// feedTrimInterval is how often the stored feed is cut to its size.
	feedTrimInterval = 5 * time.Second
)

// sweepLoop removes what has been kept for long enough: slowly, because nobody
// waits for it.
func (s *Service) sweepLoop(ctx context.Context, _ uint64) error {
	wait, cache := sweepInterval, new(expiryBlockCache)
	runs, batches := s.newRunSweeper(), s.newBatchSweeper()
	for {
		if !ctxutil.Sleep(ctx, wait) {
			return nil
		}
		wait = sweepInterval
		read, removed, err := s.sweepJobs(ctx, cache)
		if err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "ended jobs not swept", obs.Err(err))
		}
		if removed >= sweepPageSize && removed >= read/4 {
			wait /= backlogSweepSpeedup
		}
		if err := s.pruneAgents(ctx); err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "agents not forgotten", obs.Err(err))
		}
		if err := runs.sweep(ctx, s); err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "runs not forgotten", obs.Err(err))
		}
		if err := s.pruneStickyKeys(ctx); err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "sticky keys not forgotten", obs.Err(err))
		}
		if err := batches.sweep(ctx, s); err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "batches not forgotten", obs.Err(err))
		}
	}
}

// sweepJobs goes once through all ended jobs, and says how many it looked at and how many
// it removed.
func (s *Service) sweepJobs(ctx context.Context, cache *expiryBlockCache) (read, removed int, err error) {
	r, now := s.currentRules(), job.TimeOf(wallclock.Now())
	cache.startSweep(r, now)
	q := query.FinishedJobsQuery{Limit: sweepPageSize, Now: now, MinRetention: r.minCompletedRetention(), WithQueueAndType: r.hasOverrides(), SkipRange: cache.canSkipBlock}
	for {
		rows, next, err := s.queryFinishedJobs(ctx, q)
		if err != nil {
			return read, removed, err
		}
		n, err := s.deleteExpiredJobs(ctx, rows, cache)
		read, removed = read+len(rows), removed+n
		if err != nil || next == 0 {
			return read, removed, err
		}
		q.AfterID = next
		if !ctxutil.Sleep(ctx, pauseBetweenSweepPages) {
			return read, removed, nil
		}
	}
}

// deleteExpiredJobs proposes to delete those of rows that have been kept for long enough, and
// returns how many were.
func (s *Service) deleteExpiredJobs(ctx context.Context, rows []query.FinishedJob, cache *expiryBlockCache) (removed int, err error) {
	var ids []job.ID
	for i := range rows {
		until := cache.rules.jobExpiresAt(&rows[i])
		cache.recordJobExpiry(&rows[i], until)
		if rows[i].FinishedAt != 0 && until <= cache.sweepStartedAt {
			ids = append(ids, rows[i].ID)
		}
	}
	for len(ids) > 0 {
		n := min(len(ids), maxDeletesPerCommand)
		results, err := s.propose(ctx, command.Item{Command: &command.Delete{Jobs: ids[:n:n]}})
		if err != nil {
			return removed, err
		}
		s.deletedJobsCounter.Add(float64(results[0].AffectedCount))
		removed += results[0].AffectedCount
		ids = ids[n:]
	}
	return removed, nil
}

// pruneAgents removes the rows of agents that have been gone for long, and of all that are
// gone when such rows take too much memory.
func (s *Service) pruneAgents(ctx context.Context) error {
	before := job.TimeOf(time.Now())
	if !s.machine.CostEstimator().ResidentMemoryFull() {
		before = before.Add(-s.machine.Settings().EffectiveSettings().AgentRetention)
	}
	var ids []string
	for _, row := range s.machine.Agents() {
		// What operators have said of an agent is to hold when it comes back.
		gone := row.Status.Offline() && !row.HasOperatorSettings()
		if gone && row.DisconnectedAt <= before {
			ids = append(ids, string(row.Key()))
		}
	}
	if len(ids) == 0 {
		return nil
	}
	_, err := s.propose(ctx, command.Item{Command: &command.ForgetAgents{IDs: ids}})
	return err
}

// stickyKeyTTL is how long it is remembered which agent has a sticky key that is not used.
const stickyKeyTTL = job.Day

// pruneStickyKeys removes sticky keys that were not used for long, and sooner when rows take too much
// memory.
func (s *Service) pruneStickyKeys(ctx context.Context) error {
	keep := stickyKeyTTL
	if s.machine.CostEstimator().ResidentMemoryFull() {
		keep = 2 * job.Hour
	}
	before := job.TimeOf(wallclock.Now()).Add(-keep)
	if !s.machine.HasPrunableStickyKeys(before) {
		return nil
	}
	_, err := s.propose(ctx, command.Item{Command: &command.ForgetSticky{UnusedSince: before}})
	return err
}

// trimFeedLoop keeps the stored feed at its size.
func (s *Service) trimFeedLoop(ctx context.Context, _ uint64) error {
	for ctxutil.Sleep(ctx, feedTrimInterval) {
		through, ok := s.machine.FeedTrimIndex(s.eventWaitIndex())
		// What the scheduler has not heard of yet is kept: without it the term would end.
		through = min(through, max(s.schedulerFeedIndex(), 1)-1)
		if !ok || through == 0 {
			continue
		}
		if _, err := s.propose(ctx, command.Item{Command: &command.TrimFeed{ThroughIndex: through}}); err != nil && ctx.Err() == nil {
			s.log.ErrorContext(ctx, "feed not trimmed", obs.Err(err))
		}
	}
	return nil
}
