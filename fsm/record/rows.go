package record

//msgp:replace job.ID with:int64
//msgp:replace job.Time with:int64

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// AttemptKey identifies an attempt of a job.
//
//msgp:ignore AttemptKey
type AttemptKey struct {
	Job   job.ID
	Fence job.Fence
}

// OutputKey returns the key of the LogManifest that lists a job's stored output. No attempt has its fencing token.
func OutputKey(id job.ID) AttemptKey { return AttemptKey{Job: id} }

// TickKey identifies an entry in the history of a schedule.
//
//msgp:ignore TickKey
type TickKey struct {
	Schedule model.Key
	Seq      int64
}

// LogManifest describes the log of an attempt and lists its chunks. A log that grows too long keeps its
// first lines (the head) and its latest lines (the tail). LogManifest records how much was dropped
// between them.
//
// The manifest of a job's stored output has only Namespace, Chunks and TailBytes.
type LogManifest struct {
	// Namespace is the namespace whose stored_bytes quota the log counts toward.
	Namespace string `msg:"ns,omitempty"`
	// Chunks lists the log's chunks in line order. The first HeadChunkCount chunks form the head of
	// the log and are never dropped. The remaining chunks form the tail.
	Chunks         []LogChunkRef `msg:"c"`
	HeadChunkCount int           `msg:"h,omitempty"`
	// HeadBytes and TailBytes are the sizes of the lines kept in the head and the tail. HeadIsFull
	// is set as soon as a line does not fit in the head. That line and all later lines go to the
	// tail.
	HeadBytes  int64 `msg:"hb,omitempty"`
	TailBytes  int64 `msg:"tb,omitempty"`
	HeadIsFull bool  `msg:"hf,omitempty"`
	// LastSeq is the sequence number of the newest line. Every line up to LastSeq has been either
	// stored or counted as dropped, so such a line is ignored if it is sent again.
	//
	// A dropped line is counted in one of two places: LogManifest.DroppedLines, or the DroppedLines
	// field of the next stored line.
	LastSeq int64 `msg:"s,omitempty"`
	// DroppedLines and DroppedBytes count the lines dropped between the head and the tail.
	DroppedLines int64 `msg:"cl,omitempty"`
	DroppedBytes int64 `msg:"cb,omitempty"`
}

// LogChunkRef summarizes one chunk of a log.
type LogChunkRef struct {
	ID        int64 `msg:"i"`
	LineCount int   `msg:"l"`
	Bytes     int   `msg:"b"`
	// DroppedLines and DroppedBytes count the lines, and their bytes, that were dropped just before
	// this chunk or within it.
	DroppedLines int64 `msg:"c,omitempty"`
	DroppedBytes int64 `msg:"cb,omitempty"`
	// Attempt, Offset and End locate a chunk of stored output. Such a chunk has no lines.
	Attempt int   `msg:"a,omitempty"`
	Offset  int64 `msg:"o,omitempty"`
	End     int64 `msg:"e,omitempty"`
}

// QueueInfo is a queue with its number of jobs in each state.
type QueueInfo struct {
	model.Queue `msg:"q"`
	// CountsByState is indexed by job.State; index 0 is not used.
	CountsByState [10]int64 `msg:"c"`
	// Removed marks a queue that has been deleted but still has finished jobs. The row is kept only
	// to count those jobs, and is deleted together with the last job. Submitting a new job restores
	// the queue.
	Removed bool `msg:"r,omitempty"`
	// AwaitingOrder counts the scheduled jobs that have a job ahead of them.
	AwaitingOrder int64 `msg:"o,omitempty"`
	// OwingRollback counts the dead letters that owe a rollback.
	OwingRollback int64 `msg:"b,omitempty"`
}

// JobTypeCounts holds the counts for one job type in one queue: the number of jobs in each state, and
// the numbers of recent completions and failures.
type JobTypeCounts struct {
	Namespace string `msg:"ns,omitempty"`
	Queue     string `msg:"q"`
	Type      string `msg:"t"`
	// CountsByState is indexed by job.State; index 0 is not used.
	CountsByState [10]int64 `msg:"c"`
	// RecentCompleted counts completed jobs, and RecentFailed counts attempts that failed or timed
	// out. Both have the layout of SlidingWindowCounts.
	RecentCompleted [7]uint64 `msg:"d"`
	RecentFailed    [7]uint64 `msg:"f"`
}

// DeadLetterGroup counts the dead letters of a queue that have the same type and failed in the same way.
type DeadLetterGroup struct {
	Namespace string `msg:"ns,omitempty"`
	Queue     string `msg:"q"`
	ID        string `msg:"i"`
	Type      string `msg:"t"`
	Title     string `msg:"ti,omitempty"`
	ErrorKind string `msg:"k,omitempty"`
	// NewestMessage is the error message of the newest job.
	NewestMessage string `msg:"m,omitempty"`
	Count         int64  `msg:"c"`
	// Owned counts the jobs for which model.Job.Owned is true.
	Owned int64 `msg:"ow,omitempty"`
	// FirstFailedAt and LastFailedAt are the times of the group's first and latest failure. These
	// times may come from jobs that have since left the dead-letter queue. NewestJob is the job
	// that failed most recently.
	FirstFailedAt job.Time `msg:"fa"`
	LastFailedAt  job.Time `msg:"la"`
	NewestJob     job.ID   `msg:"n"`
	// Trend is an ErrorTrend that starts with the hour of LastFailedAt.
	Trend []int64 `msg:"tr,omitempty"`
}

// PendingCount returns the number of pending jobs.
func (q QueueInfo) PendingCount() int64 { return q.CountsByState[job.Pending] }

// IsDisposable reports whether the queue has no jobs, not even finished ones, and no settings.
func (q QueueInfo) IsDisposable() bool {
	return q.CountsByState == [10]int64{} && !q.Paused && q.Retention == nil
}

// Backlog returns the number of jobs that have or need an agent, as defined by api.QueueBacklog.
func (q QueueInfo) Backlog() int64 {
	active := q.CountsByState[job.Dispatched] + q.CountsByState[job.Running]
	if q.Paused {
		return active
	}
	return active + q.PendingCount() + q.AwaitingOrder
}

// RateLimiterRow holds the state of one rate limit key: the earliest time at which the next job with that
// key may start.
type RateLimiterRow struct {
	// NextStartMicros is the earliest start time of the next job, in Unix microseconds. It uses the
	// same clock as the timestamps of log entries.
	NextStartMicros int64 `msg:"n"`
	// LastStartMicros is when the latest job with the key was dispatched, on the same clock.
	// LastUnits is the number of units that this job used. The two fields bound the wait for the
	// next job after the rate is raised.
	LastStartMicros int64 `msg:"l,omitempty"`
	LastUnits       int64 `msg:"u,omitempty"`
}

// StickyRow stores the agent that a sticky placement key is assigned to.
type StickyRow struct {
	Agent string `msg:"a"`
	// UsedAt is when a job with the key was last dispatched to the agent, accurate to an hour.
	UsedAt job.Time `msg:"u"`
}

// LockRow stores the latest rollouts that have taken one lock on one agent. It outlasts their runs and the agent.
type LockRow struct {
	// Uses is sorted by rollout, and is never empty.
	Uses []LockUse `msg:"u"`
}

// LockUse identifies a rollout's top-level run, and the run of the target that took the lock.
type LockUse struct {
	Rollout job.ID `msg:"r"`
	Target  job.ID `msg:"t,omitempty"`
	// StartedAt is when the rollout's step started. It orders the rollouts of one top-level run.
	StartedAt job.Time `msg:"s,omitempty"`
}

// StoredBytesRow holds a namespace's usage of the stored_bytes quota.
type StoredBytesRow struct {
	Bytes int64 `msg:"b,omitempty"`
	// LiveBytes is the part of Bytes that belongs to unfinished jobs and runs, and to workflow definitions.
	LiveBytes int64 `msg:"l,omitempty"`
}
