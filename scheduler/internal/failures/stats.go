package failures

//go:generate go run ../../../internal/cmd/msgpgen stats.go

//msgp:replace job.ID with:int64
//msgp:replace job.Time with:int64

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// Stats compares the recent failures of a subject with its usual failures. rules.go updates it.
//
// Other releases read its encoding, and skip unknown keys. If a field changes its type or unit, give it a new key.
type Stats struct {
	// ResultSubject and UpdatedAt are copied from the result log.
	model.ResultSubject `msg:"-"`
	UpdatedAt           job.Time `msg:"-"`
	// Results counts all attempts or runs.
	Results     int64    `msg:"n,omitempty"`
	SucceededAt job.Time `msg:"ok,omitempty"`
	// WorsenedAt is when a meter's Surge was last at its limit.
	WorsenedAt job.Time `msg:"w,omitempty"`
	// Meters is indexed by Class.
	Meters [5]Meter `msg:"m"`
	// KnownErrors lists the recent error groups, oldest first.
	KnownErrors []KnownError `msg:"k,omitempty"`
	// NewError counts the failures with the latest new kind of error.
	NewError Episode `msg:"e"`
	// FailingSince is the time of the first failure since the last success, or zero.
	FailingSince job.Time `msg:"fs,omitempty"`
	// Latest is the latest failure.
	Latest Example `msg:"l"`
	// Incidents lists the latest incidents of all classes, oldest first. Overlapping ones are joined.
	Incidents []Period `msg:"i,omitempty"`
}

// Period is the time from an incident's first failure to its last.
type Period struct {
	Since  job.Time `msg:"s"`
	LastAt job.Time `msg:"l"`
}

// Meter detects a rise in one class of failures with a cumulative sum (CUSUM). It counts results
// instead of time, so it suits any volume of traffic.
type Meter struct {
	Episode `msg:"e"`
	// UsualFailed and UsualTotal count the results before the episode, except for those of incidents.
	UsualFailed int64 `msg:"f,omitempty"`
	UsualTotal  int64 `msg:"t,omitempty"`
	// Excess is the number of failures beyond the tolerated rate, in units of 1/10,000.
	Excess int64 `msg:"x,omitempty"`
	// FailedAt is the time of the latest failure.
	FailedAt job.Time `msg:"a,omitempty"`
	// Streak counts the failures since the last success.
	Streak int64 `msg:"s,omitempty"`
	// Surge is the number of failures beyond SurgeRate during an incident, in the units of Excess.
	Surge int64 `msg:"g,omitempty"`
	// SurgeRate is twice the incident's rate before the surge, plus the rule's margin.
	SurgeRate int64 `msg:"r,omitempty"`
	// AcceptedAt is when an incident last became the usual rate.
	AcceptedAt job.Time `msg:"c,omitempty"`
	// Lead is the majority-vote counter that makes Example show the prevailing error.
	Lead int64 `msg:"l,omitempty"`
}

// Episode is a period with failures. It becomes an incident when it meets a rule.
type Episode struct {
	Since job.Time `msg:"s,omitempty"`
	// RaisedAt is when the episode became an incident, or zero.
	RaisedAt job.Time `msg:"r,omitempty"`
	// LastAt is the time of the latest failure. An incident ignores failures within the tolerated rate.
	LastAt job.Time `msg:"l,omitempty"`
	// Failed and Total count the jobs or runs through LastAt, and Passed counts the later ones.
	Failed  int64   `msg:"f,omitempty"`
	Total   int64   `msg:"t,omitempty"`
	Passed  int64   `msg:"p,omitempty"`
	Example Example `msg:"e"`
}

// Example is a job or run with its error message and error group.
type Example struct {
	ID    job.ID `msg:"i,omitempty"`
	Error string `msg:"e,omitempty"`
	Group string `msg:"g,omitempty"`
	// Final is set if the job or run will not be retried.
	Final bool `msg:"f,omitempty"`
}

// KnownError records the occurrences of one error group.
type KnownError struct {
	Group   string   `msg:"g"`
	FirstAt job.Time `msg:"f"`
	LastAt  job.Time `msg:"l"`
	Count   int64    `msg:"c"`
	// ResultsBefore is Stats.Results before the first occurrence.
	ResultsBefore int64 `msg:"b"`
}
