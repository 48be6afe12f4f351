package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
)

// verifyCounts compares what was counted here with what the cluster has. When everything
// went its way, every job has to be completed too.
func (b *benchmark) verifyCounts(ctx context.Context, rep *Report, complete bool) error {
	c := &rep.CountCheck
	counters := b.counters
	c.AckedJobs, c.UnknownOutcomeJobs, c.RejectedJobs = counters.ackedJobs.Load(), counters.unknownOutcomeJobs.Load(), counters.rejectedJobs.Load()
	c.RecordedResults, c.RejectedResults, c.RepeatedAttempts, c.DroppedResults = counters.recordedResults.Load(), counters.rejectedResults.Load(), counters.repeatedAttempts.Load(), counters.droppedResults.Load()
	if !b.cfg.createsJobs() || c.AckedJobs+c.UnknownOutcomeJobs == 0 {
		c.Consistent = true
		return nil
	}
	b.setStage("comparing the counts", 0, func() int64 { return 0 })
	var err error
	if c.ServerJobsByState, c.JobsDeletedByRetention, err = b.fetchServerJobCounts(ctx); err != nil {
		c.MismatchDescription = "the cluster could not be asked: " + err.Error()
		return fmt.Errorf("%w: %s", ErrCountMismatch, c.MismatchDescription)
	}
	if c.MismatchDescription = c.describeMismatch(complete && b.cfg.executesJobs()); c.MismatchDescription != "" {
		return fmt.Errorf("%w: %s", ErrCountMismatch, c.MismatchDescription)
	}
	c.Consistent = true
	return nil
}

// describeMismatch says in a sentence what doesn't fit, or "".
func (c *CountCheck) describeMismatch(complete bool) string {
	total := c.JobsDeletedByRetention
	for _, n := range c.ServerJobsByState {
		total += n
	}
	switch done := c.ServerJobsByState[job.Completed] + c.JobsDeletedByRetention; {
	case total < c.AckedJobs:
		return fmt.Sprintf("it acknowledged %d jobs and has %d", c.AckedJobs, total)
	case total > c.AckedJobs+c.UnknownOutcomeJobs:
		return fmt.Sprintf("it has %d jobs, and acknowledged %d (%d more without an answer)", total, c.AckedJobs, c.UnknownOutcomeJobs)
	case c.RecordedResults > done:
		return fmt.Sprintf("it told the agents of %d recorded results, and has %d completed jobs", c.RecordedResults, done)
	case complete && done != total:
		return fmt.Sprintf("it has %d jobs, of which only %d are completed", total, done)
	case complete && c.RecordedResults+c.DroppedResults < done:
		return fmt.Sprintf("it has %d completed jobs, and told the agents of %d recorded results, and %d to forget", done, c.RecordedResults, c.DroppedResults)
	}
	return ""
}

// fetchServerJobCounts asks for the jobs of the queue by state, and how many were deleted since the
// beginning. Deleted jobs are not counted by queue, so they are looked at only when
// some of this queue can be among them.
func (b *benchmark) fetchServerJobCounts(ctx context.Context) (byState map[job.State]int64, deleted int64, err error) {
	for start := time.Now(); time.Since(start) < retentionSweepTimeout; {
		before := b.countDeletedJobs(ctx)
		q, err := b.client.Queue(ctx, b.queueName, true)
		if err != nil {
			return nil, 0, err
		}
		deleted = b.countDeletedJobs(ctx)
		if b.cfg.JobRetention == 0 || b.elapsed() < b.cfg.JobRetention {
			return q.Counts, 0, nil
		}
		if before == deleted {
			return q.Counts, deleted - b.initialClusterState.deletedJobCount, nil
		}
		if !ctxutil.Sleep(ctx, jobCountPollInterval) {
			return nil, 0, context.Cause(ctx)
		}
	}
	return nil, 0, fmt.Errorf("it has deleted jobs for %s without a pause, so they can't be counted", retentionSweepTimeout)
}

// retentionSweepTimeout is for how long the cluster may be busy deleting what has been kept for
// long enough, before it pauses.
const retentionSweepTimeout = 3 * time.Minute

// countDeletedJobs is how many jobs were deleted at the end of their retention, on all nodes.
func (b *benchmark) countDeletedJobs(ctx context.Context) (n int64) {
	for _, s := range b.sampler.sampleAll(ctx, b.elapsed) {
		n += s.JobsDeletedByRetention
	}
	return n
}

// The size of the agent pool that drains the queue after a benchmark.
const (
	cleanupAgentCount    = 4
	cleanupSlotsPerAgent = 1000
)

// drainQueueAndDisconnect executes what is left in the queue, and lets the agents go. There is nothing
// faster to get rid of many jobs, and it leaves them in order: completed, and deleted
// at the end of their retention.
func (b *benchmark) drainQueueAndDisconnect(ctx context.Context) error {
	defer func() {
		if b.agents != nil {
			b.setStage("disconnecting agents", 0, b.agents.connectedCount.Load)
			b.agents.disconnectAll()
		}
	}()
	if b.cfg.KeepJobs || !b.cfg.createsJobs() {
		return nil
	}
	remaining, paused, err := b.countUnfinishedJobs(ctx)
	if err != nil || remaining == 0 {
		return err
	}
	b.setStage("executing what is left", 0, b.finishedJobCount)
	if paused {
		if err := b.client.ResumeQueue(ctx, b.queueName); err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	if b.agents == nil {
		b.agents, err = b.connectAgents(ctx, agentPoolConfig{agentCount: cleanupAgentCount, slotsPerAgent: cleanupSlotsPerAgent, queue: b.queueName, idPrefix: b.queueName + "-clean", connectConcurrency: cleanupAgentCount})
		if err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	last, since := remaining, time.Now()
	for remaining > 0 {
		if remaining < last {
			last, since = remaining, time.Now()
		}
		if time.Since(since) > jobStallTimeout || !ctxutil.Sleep(ctx, jobCountPollInterval) {
			return fmt.Errorf("clean up: %d jobs are left in the queue %s", remaining, b.queueName)
		}
		if remaining, _, err = b.countUnfinishedJobs(ctx); err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	return nil
}

// countUnfinishedJobs is how many jobs of the queue have not ended.
func (b *benchmark) countUnfinishedJobs(ctx context.Context) (n int64, paused bool, err error) {
	q, err := b.client.Queue(ctx, b.queueName, true)
	if errors.Is(err, job.ErrQueueNotFound) {
		return 0, false, nil
	}
	if err != nil {
		return 0, false, err
	}
	for state, count := range q.Counts {
		if !state.Terminal() {
			n += count
		}
	}
	return n, q.Paused, nil
}

// clusterCountsSnapshot is how the cluster stands apart from the measurement.
type clusterCountsSnapshot struct {
	serverCount      int
	version          string
	jobCountsByQueue map[string]map[job.State]int64
	deletedJobCount  int64
}

// fetchClusterState asks how the cluster stands.
func (b *benchmark) fetchClusterState(ctx context.Context) (clusterCountsSnapshot, error) {
	cl, err := b.client.Cluster(ctx)
	if err != nil {
		return clusterCountsSnapshot{}, err
	}
	queues, err := b.client.Queues(ctx)
	if err != nil {
		return clusterCountsSnapshot{}, err
	}
	s := clusterCountsSnapshot{serverCount: max(len(cl.Servers), 1), version: cl.Version, jobCountsByQueue: map[string]map[job.State]int64{}}
	for _, q := range queues {
		s.jobCountsByQueue[q.Name] = maps.Clone(q.Counts)
	}
	for _, sample := range b.sampler.sampleAll(ctx, b.elapsed) {
		s.deletedJobCount += sample.JobsDeletedByRetention
	}
	if err := b.sampler.scrapeError(); err != nil {
		return clusterCountsSnapshot{}, fmt.Errorf("look at the metrics: %w", err)
	}
	return s, nil
}

// interferenceNotes returns sentences about what else the cluster had to do.
func (s clusterCountsSnapshot) interferenceNotes(after clusterCountsSnapshot, own string) (notes []string) {
	var active, moved int64
	for name, before := range s.jobCountsByQueue {
		active += before[job.Dispatched] + before[job.Running]
		moved += sumStateCountIncreases(before, after.jobCountsByQueue[name])
	}
	for name, is := range after.jobCountsByQueue {
		if _, known := s.jobCountsByQueue[name]; !known && name != own {
			moved += sumStateCountIncreases(nil, is)
		}
	}
	if active > 0 {
		notes = append(notes, fmt.Sprintf("the cluster was executing %d other jobs when the measurement began", active))
	}
	if moved > 0 {
		notes = append(notes, fmt.Sprintf("at least %d jobs of other queues were submitted or executed during the measurement", moved))
	}
	return notes
}

// sumStateCountIncreases is how many jobs at least came into states that they were not in. Ended
// ones that are gone were only forgotten.
func sumStateCountIncreases(before, is map[job.State]int64) (n int64) {
	for state, count := range is {
		n += max(count-before[state], 0)
	}
	return n
}
