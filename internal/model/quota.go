package model

import (
	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen quota.go

//msgp:replace job.Time with:int64

// QuotaLimits holds the quotas of a namespace. Zero means that a quota is not set. The fields match
// those of api.QuotaLimits.
type QuotaLimits struct {
	PendingJobs          int64 `json:"pending_jobs" msg:"j,omitempty"`
	UnfinishedRuns       int64 `json:"unfinished_runs" msg:"r,omitempty"`
	SubmissionsPerMinute int64 `json:"submissions_per_minute" msg:"s,omitempty"`
	StoredBytes          int64 `json:"stored_bytes" msg:"sb,omitempty"`
	ResidentBytes        int64 `json:"resident_bytes" msg:"b,omitempty"`
	Agents               int64 `json:"agents" msg:"a,omitempty"`
	Streams              int64 `json:"streams" msg:"st,omitempty"`
}

// Quota is the row of a namespace that has at least one quota.
type Quota struct {
	Limits QuotaLimits `msg:"l"`
	// RateLevel is the level, at RateLevelAt, of the leaky bucket that enforces SubmissionsPerMinute.
	// A submission adds job.Minute to the level, and each millisecond removes SubmissionsPerMinute.
	RateLevel   int64    `msg:"rl,omitempty"`
	RateLevelAt job.Time `msg:"ra,omitempty"`
	// Rev is the log index at which Limits was set.
	Rev uint64 `msg:"rv"`
}

// Revision returns the revision of a namespace's quotas. q is nil if it has none.
func (q *Quota) Revision() uint64 {
	if q == nil {
		return ImplicitRev
	}
	return q.Rev
}

func (q *Quota) rateLevel(now job.Time) int64 {
	// The distance is absolute, because the clock may have been set back.
	elapsed := min(max(now.Sub(q.RateLevelAt), q.RateLevelAt.Sub(now)), job.Minute)
	return max(q.RateLevel-int64(elapsed)*q.Limits.SubmissionsPerMinute, 0)
}

// RecentSubmissions returns how much of SubmissionsPerMinute is used up at the given time.
func (q *Quota) RecentSubmissions(now job.Time) int64 {
	return (q.rateLevel(now) + int64(job.Minute) - 1) / int64(job.Minute)
}

// WithSubmissions returns a copy of q that counts n more submissions.
func (q *Quota) WithSubmissions(n int, now job.Time) *Quota {
	return &Quota{
		Limits:      q.Limits,
		Rev:         q.Rev,
		RateLevel:   q.rateLevel(now) + int64(n)*int64(job.Minute),
		RateLevelAt: now,
	}
}
