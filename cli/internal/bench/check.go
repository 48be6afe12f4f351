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

// verifyCounts checks that the benchmark and the cluster agree on the job counts. Pass true as the
// last argument to also check that every job has completed. That check applies only to benchmark
// modes that execute jobs.
func (b *benchmark) verifyCounts(ctx context.Context, rep *Report, complete bool) error {
	c := &rep.CountCheck
	counters := b.counters
	c.AckedJobs, c.UnknownOutcomeJobs, c.RejectedJobs = counters.ackedJobs.Load(), counters.unknownOutcomeJobs.Load(), counters.rejectedJobs.Load()
	c.RecordedResults, c.RejectedResults, c.RepeatedAttempts, c.DroppedResults = counters.recordedResults.Load(), counters.rejectedResults.Load(), counters.repeatedAttempts.Load(), counters.droppedResults.Load()
	if !b.cfg.createsJobs() || c.AckedJobs+c.UnknownOutcomeJobs == 0 {
		c.Consistent = true
		return nil
	}
	b.setStage("verifying job counts", 0, func() int64 { return 0 })
	var err error
	if c.ServerJobsByState, c.JobsDeletedByRetention, err = b.fetchServerJobCounts(ctx); err != nil {
		c.MismatchDescription = "cannot fetch the job counts: " + err.Error()
		return fmt.Errorf("%w: %s", ErrCountMismatch, c.MismatchDescription)
	}
	if c.MismatchDescription = c.describeMismatch(complete && b.cfg.executesJobs()); c.MismatchDescription != "" {
		return fmt.Errorf("%w: %s", ErrCountMismatch, c.MismatchDescription)
	}
	c.Consistent = true
	return nil
}

// describeMismatch describes the first inconsistency in the counts, or returns "" if there is none.
func (c *JobCountCheck) describeMismatch(complete bool) string {
	total := c.JobsDeletedByRetention
	for _, n := range c.ServerJobsByState {
		total += n
	}
	switch done := c.ServerJobsByState[job.Completed] + c.JobsDeletedByRetention; {
	case total < c.AckedJobs:
		return fmt.Sprintf("the cluster acknowledged %d jobs but has %d", c.AckedJobs, total)
	case total > c.AckedJobs+c.UnknownOutcomeJobs:
		return fmt.Sprintf("the cluster has %d jobs but acknowledged only %d (the outcome of %d more submissions is unknown)", total, c.AckedJobs, c.UnknownOutcomeJobs)
	case c.RecordedResults > done:
		return fmt.Sprintf("the cluster acknowledged %d results but has only %d completed jobs", c.RecordedResults, done)
	case complete && done != total:
		return fmt.Sprintf("the cluster has %d jobs, of which only %d are completed", total, done)
	case complete && c.RecordedResults+c.DroppedResults < done:
		return fmt.Sprintf("the cluster has %d completed jobs, but fewer results are accounted for: it acknowledged only %d results and asked agents to discard %d more", done, c.RecordedResults, c.DroppedResults)
	}
	return ""
}

// fetchServerJobCounts returns the queue's job counts by state, and the number of jobs that
// retention has deleted since the benchmark started.
//
// The number of deleted jobs comes from a metric that covers all queues. If the benchmark's jobs
// are too new to have expired, the metric counts only other queues' jobs, so the function reports
// zero.
//
// Otherwise, a job could be deleted while the counts are being fetched, and the two results would
// disagree. The function therefore reads the metric before and after fetching the counts. It
// retries until the two readings are equal.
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
	return nil, 0, fmt.Errorf("the cluster has been deleting expired jobs continuously for %s, so the counts are not stable", retentionSweepTimeout)
}

// retentionSweepTimeout limits how long fetchServerJobCounts waits for the cluster to stop deleting
// expired jobs.
const retentionSweepTimeout = 3 * time.Minute

// countDeletedJobs returns the number of jobs that retention has deleted, summed over all nodes.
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

// drainQueueAndDisconnect cleans up after a benchmark. It executes the jobs that remain in the
// queue, because that is the fastest way to clear a large queue. It then disconnects the agents.
// The cluster deletes the completed jobs when their retention expires.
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
	b.setStage("draining the queue", 0, b.finishedJobCount)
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
			return fmt.Errorf("clean up: %d jobs remain in queue %s", remaining, b.queueName)
		}
		if remaining, _, err = b.countUnfinishedJobs(ctx); err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	return nil
}

// countUnfinishedJobs returns the number of unfinished jobs in the benchmark's queue, and whether
// the queue is paused.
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

// clusterCountsSnapshot holds the cluster's job counts at one point in time. The benchmark compares
// a snapshot from before the measurement with a snapshot from afterward, to detect unrelated
// activity in the cluster.
type clusterCountsSnapshot struct {
	serverCount      int
	version          string
	jobCountsByQueue map[string]map[job.State]int64
	deletedJobCount  int64
}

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
		return clusterCountsSnapshot{}, fmt.Errorf("read node metrics: %w", err)
	}
	return s, nil
}

// interferenceNotes returns warnings about unrelated cluster activity that may have affected the
// results. It ignores activity in the benchmark's own queue, whose name is the last argument.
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
		notes = append(notes, fmt.Sprintf("the cluster was executing %d other jobs when the benchmark started", active))
	}
	if moved > 0 {
		notes = append(notes, fmt.Sprintf("at least %d jobs in other queues were submitted or executed during the benchmark", moved))
	}
	return notes
}

// sumStateCountIncreases returns a lower bound for the number of jobs that were submitted or
// changed state between two samples. Each sample has a job count for each state, and the result is
// the sum of the increases. Decreases are ignored, because retention may simply have deleted
// finished jobs.
func sumStateCountIncreases(before, is map[job.State]int64) (n int64) {
	for state, count := range is {
		n += max(count-before[state], 0)
	}
	return n
}
