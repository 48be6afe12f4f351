package retention

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// sweepInterval is the delay between two sweeps for expired data.
	sweepInterval = time.Minute
	// sweepPageSize is the number of jobs deleted per page, and maxDeletesPerCommand is the
	// maximum number of rows that one command deletes.
	sweepPageSize        = 4000
	maxDeletesPerCommand = 500
	// pauseBetweenSweepPages is how long a sweep sleeps between pages, so that other queries can
	// use the database.
	pauseBetweenSweepPages = 50 * time.Millisecond
	// backlogSweepSpeedup is the factor by which sweeps become more frequent while there is a
	// backlog of expired jobs. A sweep that deletes at least sweepPageSize jobs indicates a backlog.
	backlogSweepSpeedup = 10
	// feedTrimInterval is how often the stored event feed is trimmed to its size limit.
	feedTrimInterval = 5 * time.Second
)

// sweepLoop periodically deletes expired data. The work is not urgent, so it is paced to limit the
// load.
func (s *Service) sweepLoop(ctx context.Context, _ uint64) error {
	defer func() { s.kept = query.KeptCache{} }()
	for wait := sweepInterval; ctxutil.Sleep(ctx, wait); {
		removed, err := s.sweepJobs(ctx)
		wait = sweepInterval
		if removed >= sweepPageSize {
			wait /= backlogSweepSpeedup
		}

		err = errors.Join(err,
			s.pruneAgents(ctx), s.pruneEnrollments(ctx), s.sweepRuns(ctx),
			s.pruneStickyKeys(ctx), s.sweepBatches(ctx), s.pruneWatchTokens(ctx), s.pruneQueues(ctx))
		obs.LogFailure(ctx, s.log, err, "failed to delete expired data")
	}
	return nil
}

// sweepJobs deletes the expired jobs and returns their number.
func (s *Service) sweepJobs(ctx context.Context) (removed int, err error) {
	sweep := s.newSweep(ctx)
	// A job that was retried keeps its old expiry in the index until the next flush.
	if err := s.machine.Flush(ctx); err != nil {
		return 0, err
	}

	var page []job.ID
	err = s.machine.Query().EachExpiredJob(ctx, sweep, func(ids ...job.ID) error {
		page = append(page, ids...)
		if len(page) < sweepPageSize {
			return nil
		}

		n, err := s.deleteExpiredJobs(ctx, page, sweep.Now)
		sweep.Pause()
		page = nil
		removed += n
		sweep.Rules = s.currentRules() // the retention rules can change during a long sweep
		return err
	})

	n, deleteErr := s.deleteExpiredJobs(ctx, page, sweep.Now)
	return removed + n, errors.Join(err, deleteErr)
}

// deleteExpiredJobs deletes the given jobs and returns the number deleted. It keeps a job that was
// retried and finished again after sweepStart.
func (s *Service) deleteExpiredJobs(ctx context.Context, ids []job.ID, sweepStart job.Time) (removed int, err error) {
	for chunk := range slices.Chunk(ids, maxDeletesPerCommand) {
		results, err := s.propose(ctx, command.Item{Command: &command.Delete{Jobs: chunk, FinishedBy: sweepStart}})
		if err != nil {
			return removed, err
		}
		s.deletedJobsCounter.Add(float64(results[0].AffectedCount))
		removed += results[0].AffectedCount
	}
	return removed, nil
}

// pruneAgents deletes agents that have been offline for longer than the agent retention period, except
// those that enrolled with a key file. If the state machine's in-memory rows have reached their size
// limit, pruneAgents frees memory by deleting offline agents regardless of age and enrollment.
func (s *Service) pruneAgents(ctx context.Context) error {
	cutoff := s.machine.Now()
	memoryFull := s.machine.ResidentMemoryFull()
	if !memoryFull {
		cutoff = cutoff.Add(-s.machine.Settings().EffectiveSettings().AgentRetention)
	}

	var ids []string
	for _, row := range s.machine.Agents() {
		// If an operator has changed an agent's settings, keep the agent. The settings must still
		// be in effect when the agent reconnects.
		gone := row.Status.Offline() && !row.HasOperatorSettings()
		if gone && row.DisconnectedAt <= cutoff && (memoryFull || !s.hasKeyFile(row)) {
			ids = append(ids, string(row.Key()))
		}
	}
	if len(ids) == 0 {
		return nil
	}

	_, err := s.propose(ctx, command.Item{Command: &command.PruneAgents{IDs: ids}})
	return err
}

// hasKeyFile reports whether an agent can return with the key with which it enrolled. Rollouts must report
// such a machine as offline, however long it has been gone.
func (s *Service) hasKeyFile(a *model.Agent) bool {
	e := s.machine.Enrollment(a.Key())
	return e != nil && !e.Ephemeral && e.State == job.EnrollmentApproved
}

// pruneEnrollments deletes the enrollments of agents without a key file, once pruneAgents has deleted
// the agents. An agent that never connected keeps its enrollment for the agent retention period.
func (s *Service) pruneEnrollments(ctx context.Context) error {
	retention := s.machine.Settings().EffectiveSettings().AgentRetention
	ids := s.machine.AbandonedEnrollments(s.machine.Now().Add(-retention))
	if len(ids) == 0 {
		return nil
	}

	_, err := s.propose(ctx, command.Item{Command: &command.PruneEnrollments{IDs: sliceutil.First(ids, maxDeletesPerCommand)}})
	return err
}

// pruneQueues deletes the queues that have no jobs, no settings and no limit of their own.
func (s *Service) pruneQueues(ctx context.Context) error {
	var items []command.Item
	for _, q := range s.machine.QueuesWhere((*record.QueueInfo).IsDisposable) {
		prune := &command.DeleteQueue{Queue: q.Name, IfDisposable: true}
		if prune.MinSchemaVersion() > s.machine.SchemaVersion() {
			return nil
		}
		if _, hasLimit := s.machine.Limit(model.QueueLimitKey(q.Key())); !hasLimit {
			items = append(items, command.Item{Namespace: q.Namespace, Command: prune})
		}
	}

	for chunk := range slices.Chunk(items, maxDeletesPerCommand) {
		if _, err := s.propose(ctx, chunk...); err != nil {
			return err
		}
	}
	return nil
}

// pruneWatchTokens deletes the watch tokens that have expired.
func (s *Service) pruneWatchTokens(ctx context.Context) error {
	now := s.machine.Now()
	for {
		ids, err := s.machine.Query().ExpiredWatchTokens(ctx, now, maxDeletesPerCommand)
		if err != nil || len(ids) == 0 {
			return err
		}
		if _, err := s.propose(ctx, command.Item{Command: &command.PruneWatchTokens{IDs: ids}}); err != nil {
			return err
		}

		// The query sees only flushed rows, and would otherwise return the same tokens again.
		if err := s.machine.Flush(ctx); err != nil || !ctxutil.Sleep(ctx, pauseBetweenSweepPages) {
			return err
		}
	}
}

// stickyKeyTTL is how long an unused sticky key stays assigned to its agent.
const stickyKeyTTL = job.Day

// pruneStickyKeys deletes sticky keys that have been unused for stickyKeyTTL. If the state machine
// has reached its memory limit for rows, the period drops to two hours to free memory.
func (s *Service) pruneStickyKeys(ctx context.Context) error {
	keep := stickyKeyTTL
	if s.machine.ResidentMemoryFull() {
		keep = 2 * job.Hour
	}
	cutoff := s.machine.Now().Add(-keep)
	if !s.machine.HasPrunableStickyKeys(cutoff) {
		return nil
	}

	_, err := s.propose(ctx, command.Item{Command: &command.PruneStickyKeys{UnusedSince: cutoff}})
	return err
}

// trimFeedLoop periodically trims the stored event feed to its size limit.
func (s *Service) trimFeedLoop(ctx context.Context, _ uint64) error {
	for ctxutil.Sleep(ctx, feedTrimInterval) {
		through, ok := s.machine.FeedTrimIndex(s.eventWaitIndex())
		// Keep the events that the scheduler has not processed yet. If the scheduler missed an
		// event, it would fail, and its failure would stop all leader services.
		through = min(through, max(s.schedulerFeedIndex(), 1)-1)
		if !ok || through == 0 {
			continue
		}

		_, err := s.propose(ctx, command.Item{Command: &command.TrimFeed{ThroughIndex: through}})
		obs.LogFailure(ctx, s.log, err, "failed to trim the event feed")
	}
	return nil
}
