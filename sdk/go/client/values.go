package client

import (
	"encoding/json"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// The API writes durations as text ("1h30m") and encoding/json writes a time.Duration as
// a number. So what has durations is encoded and decoded here, as a struct that embeds
// it: the outer fields, which the API understands, hide the inner ones.

// Retry says how long to wait between a failed attempt and the next one. The zero value
// means the cluster's policy: 1 s, 2 s, 4 s and so on up to 10 minutes, with jitter.
type Retry struct {
	// Backoff is how the delay grows; zero means job.Exponential.
	Backoff job.Backoff
	// Initial is the first delay, and Max the longest; zero means 1 s and 10 minutes.
	Initial, Max time.Duration
	// Multiplier is that of job.Exponential, 1 to 100; zero means 2.
	Multiplier float64
	// Delays are the delays for job.List, and only for it: the last one is used again.
	Delays []time.Duration
	// NoJitter switches the jitter (±25 %) off.
	NoJitter bool
}

// IsZero reports whether the policy is the cluster's.
func (r Retry) IsZero() bool {
	return r.Backoff == 0 && r.Initial == 0 && r.Max == 0 && r.Multiplier == 0 && len(r.Delays) == 0 && !r.NoJitter
}

// MarshalJSON writes what the API reads.
func (r Retry) MarshalJSON() ([]byte, error) {
	w := job.Retry{
		Backoff: r.Backoff, Initial: job.DurationOf(r.Initial), Max: job.DurationOf(r.Max),
		Multiplier: r.Multiplier, NoJitter: r.NoJitter,
	}
	for _, d := range r.Delays {
		w.Delays = append(w.Delays, job.DurationOf(d))
	}
	return json.Marshal(w)
}

// UnmarshalJSON reads what MarshalJSON writes.
func (r *Retry) UnmarshalJSON(b []byte) error {
	var w job.Retry
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*r = Retry{
		Backoff: w.Backoff, Initial: w.Initial.Duration(), Max: w.Max.Duration(),
		Multiplier: w.Multiplier, NoJitter: w.NoJitter,
	}
	for _, d := range w.Delays {
		r.Delays = append(r.Delays, d.Duration())
	}
	return nil
}

// CatchUp says which missed ticks of a schedule still fire. The zero value fires the
// newest when it is at most a day old.
type CatchUp struct {
	// Policy is what becomes of them; zero means job.CatchUpLast.
	Policy job.CatchUpPolicy
	// Window is how late a tick may be and still fire; zero means a day.
	Window time.Duration
	// Max bounds how many fire at once with job.CatchUpAll, the newest; zero means
	// job.DefaultCatchUpMax.
	Max int
}

// MarshalJSON writes what the API reads.
func (c CatchUp) MarshalJSON() ([]byte, error) {
	return json.Marshal(job.CatchUp{Policy: c.Policy, Window: job.DurationOf(c.Window), Max: c.Max})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (c *CatchUp) UnmarshalJSON(b []byte) error {
	var w job.CatchUp
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*c = CatchUp{Policy: w.Policy, Window: w.Window.Duration(), Max: w.Max}
	return nil
}

type plainSubmission Submission // without its methods

// submissionJSON is a Submission as the API reads it.
type submissionJSON struct {
	plainSubmission
	Delay     job.Duration `json:"delay,omitempty"`
	Timeout   job.Duration `json:"timeout,omitempty"`
	ExpiresIn job.Duration `json:"expires_in,omitempty"`
	Lease     job.Duration `json:"lease,omitempty"`
	Retention job.Duration `json:"retention,omitempty"`
}

// UnmarshalJSON reads what MarshalJSON writes.
func (s *Submission) UnmarshalJSON(b []byte) error {
	var w submissionJSON
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*s = Submission(w.plainSubmission)
	s.Delay, s.Timeout, s.ExpiresIn = w.Delay.Duration(), w.Timeout.Duration(), w.ExpiresIn.Duration()
	s.Lease, s.Retention = w.Lease.Duration(), w.Retention.Duration()
	return nil
}

type plainDefinition ScheduleDefinition // without its methods

// definitionJSON is a ScheduleDefinition as the API reads it.
type definitionJSON struct {
	plainDefinition
	Jitter job.Duration `json:"jitter,omitempty"`
}

func (d *ScheduleDefinition) json() definitionJSON {
	return definitionJSON{plainDefinition(*d), job.DurationOf(d.Jitter)}
}

// MarshalJSON writes the body of PUT /v1/schedules/{name}.
func (d ScheduleDefinition) MarshalJSON() ([]byte, error) { return encodeJSON(d.json()) }

// UnmarshalJSON reads what MarshalJSON writes.
func (d *ScheduleDefinition) UnmarshalJSON(b []byte) error {
	var w definitionJSON
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*d = ScheduleDefinition(w.plainDefinition)
	d.Jitter = w.Jitter.Duration()
	return nil
}
