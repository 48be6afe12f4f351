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
func (r *benchmark) verifyCounts(ctx context.Context, rep *Report, complete bool) error {
	c := &rep.Check
	n := r.counters
	c.Acked, c.Unknown, c.Rejected = n.acked.Load(), n.unknown.Load(), n.rejected.Load()
	c.Recorded, c.NotAccepted, c.Repeated, c.Dropped = n.recorded.Load(), n.notAccepted.Load(), n.repeated.Load(), n.dropped.Load()
	if !r.cfg.createsJobs() || c.Acked+c.Unknown == 0 {
		c.Consistent = true
		return nil
	}
	r.setStage("comparing the counts", 0, func() int64 { return 0 })
	var err error
	if c.ServerCounts, c.Deleted, err = r.countJobs(ctx); err != nil {
		c.Problem = "the cluster could not be asked: " + err.Error()
		return fmt.Errorf("%w: %s", ErrMismatch, c.Problem)
	}
	if c.Problem = c.mismatch(complete && r.cfg.executesJobs()); c.Problem != "" {
		return fmt.Errorf("%w: %s", ErrMismatch, c.Problem)
	}
	c.Consistent = true
	return nil
}

// mismatch says in a sentence what doesn't fit, or "".
func (c *CountCheck) mismatch(complete bool) string {
	total := c.Deleted
	for _, n := range c.ServerCounts {
		total += n
	}
	switch done := c.ServerCounts[job.Completed] + c.Deleted; {
	case total < c.Acked:
		return fmt.Sprintf("it acknowledged %d jobs and has %d", c.Acked, total)
	case total > c.Acked+c.Unknown:
		return fmt.Sprintf("it has %d jobs, and acknowledged %d (%d more without an answer)", total, c.Acked, c.Unknown)
	case c.Recorded > done:
		return fmt.Sprintf("it told the agents of %d recorded results, and has %d completed jobs", c.Recorded, done)
	case complete && done != total:
		return fmt.Sprintf("it has %d jobs, of which only %d are completed", total, done)
	case complete && c.Recorded+c.Dropped < done:
		return fmt.Sprintf("it has %d completed jobs, and told the agents of %d recorded results, and %d to forget", done, c.Recorded, c.Dropped)
	}
	return ""
}

// countJobs asks for the jobs of the queue by state, and how many were deleted since the
// beginning. Deleted jobs are not counted by queue, so they are looked at only when
// some of this queue can be among them.
func (r *benchmark) countJobs(ctx context.Context) (byState map[job.State]int64, deleted int64, err error) {
	for began := time.Now(); time.Since(began) < retentionSweepTimeout; {
		before := r.deletedJobs(ctx)
		q, err := r.api.Queue(ctx, r.queue, true)
		if err != nil {
			return nil, 0, err
		}
		deleted = r.deletedJobs(ctx)
		if r.cfg.Retention == 0 || r.now() < r.cfg.Retention {
			return q.Counts, 0, nil
		}
		if before == deleted {
			return q.Counts, deleted - r.initialState.deleted, nil
		}
		if !ctxutil.Sleep(ctx, pollInterval) {
			return nil, 0, context.Cause(ctx)
		}
	}
	return nil, 0, fmt.Errorf("it has deleted jobs for %s without a pause, so they can't be counted", retentionSweepTimeout)
}

// retentionSweepTimeout is for how long the cluster may be busy deleting what has been kept for
// long enough, before it pauses.
const retentionSweepTimeout = 3 * time.Minute

// deletedJobs is how many jobs were deleted at the end of their retention, on all nodes.
func (r *benchmark) deletedJobs(ctx context.Context) (n int64) {
	for _, s := range r.sampler.sampleAll(ctx, r.now) {
		n += s.Deleted
	}
	return n
}

// cleanupAgents are the agents that execute what is left.
const (
	cleanupAgents = 4
	cleanupSlots  = 1000
)

// cleanup executes what is left in the queue, and lets the agents go. There is nothing
// faster to get rid of many jobs, and it leaves them in order: completed, and deleted
// at the end of their retention.
func (r *benchmark) cleanup(ctx context.Context) error {
	defer func() {
		if r.agents != nil {
			r.setStage("disconnecting agents", 0, r.agents.connected.Load)
			r.agents.disconnect()
		}
	}()
	if r.cfg.KeepJobs || !r.cfg.createsJobs() {
		return nil
	}
	left, paused, err := r.unfinishedJobs(ctx)
	if err != nil || left == 0 {
		return err
	}
	r.setStage("executing what is left", 0, r.finishedJobs)
	if paused {
		if err := r.api.ResumeQueue(ctx, r.queue); err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	if r.agents == nil {
		r.agents, err = r.connectAgents(ctx, agentPoolConfig{agents: cleanupAgents, slots: cleanupSlots, queue: r.queue, idPrefix: r.queue + "-clean", concurrency: cleanupAgents})
		if err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	last, since := left, time.Now()
	for left > 0 {
		if left < last {
			last, since = left, time.Now()
		}
		if time.Since(since) > stallTimeout || !ctxutil.Sleep(ctx, pollInterval) {
			return fmt.Errorf("clean up: %d jobs are left in the queue %s", left, r.queue)
		}
		if left, _, err = r.unfinishedJobs(ctx); err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
	}
	return nil
}

// unfinishedJobs is how many jobs of the queue have not ended.
func (r *benchmark) unfinishedJobs(ctx context.Context) (n int64, paused bool, err error) {
	q, err := r.api.Queue(ctx, r.queue, true)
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

// clusterState is how the cluster stands apart from the measurement.
type clusterState struct {
	servers int
	version string
	queues  map[string]map[job.State]int64
	deleted int64
}

// fetchClusterState asks how the cluster stands.
func (r *benchmark) fetchClusterState(ctx context.Context) (clusterState, error) {
	cl, err := r.api.Cluster(ctx)
	if err != nil {
		return clusterState{}, err
	}
	queues, err := r.api.Queues(ctx)
	if err != nil {
		return clusterState{}, err
	}
	s := clusterState{servers: max(len(cl.Servers), 1), version: cl.Version, queues: map[string]map[job.State]int64{}}
	for _, q := range queues {
		s.queues[q.Name] = maps.Clone(q.Counts)
	}
	for _, x := range r.sampler.sampleAll(ctx, r.now) {
		s.deleted += x.Deleted
	}
	if err := r.sampler.err(); err != nil {
		return clusterState{}, fmt.Errorf("look at the metrics: %w", err)
	}
	return s, nil
}

// interferenceNotes returns sentences about what else the cluster had to do.
func (s clusterState) interferenceNotes(after clusterState, own string) (notes []string) {
	var active, moved int64
	for name, was := range s.queues {
		active += was[job.Dispatched] + was[job.Running]
		moved += countTransitions(was, after.queues[name])
	}
	for name, is := range after.queues {
		if _, known := s.queues[name]; !known && name != own {
			moved += countTransitions(nil, is)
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

// countTransitions is how many jobs at least came into states that they were not in. Ended
// ones that are gone were only forgotten.
func countTransitions(was, is map[job.State]int64) (n int64) {
	for state, count := range is {
		n += max(count-was[state], 0)
	}
	return n
}
