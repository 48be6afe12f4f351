package client

import (
	"encoding/json"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Retention is how long jobs are kept after they ended, by how that was. Zero leaves it to what
// is less specific: a job's own retention counts first, then that of its type, its queue, its
// namespace, and the settings of the cluster.
type Retention struct {
	Completed, Failed, TimedOut, Cancelled, Expired time.Duration
}

// MarshalJSON writes what the API reads.
func (r Retention) MarshalJSON() ([]byte, error) {
	return json.Marshal(job.Retention{
		Completed: job.DurationOf(r.Completed), Failed: job.DurationOf(r.Failed), TimedOut: job.DurationOf(r.TimedOut),
		Cancelled: job.DurationOf(r.Cancelled), Expired: job.DurationOf(r.Expired),
	})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (r *Retention) UnmarshalJSON(b []byte) error {
	var w job.Retention
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*r = Retention{w.Completed.Duration(), w.Failed.Duration(), w.TimedOut.Duration(), w.Cancelled.Duration(), w.Expired.Duration()}
	return nil
}

// ErrorPolicy says what follows certain failures of a type of jobs.
type ErrorPolicy struct {
	// Match is a kind of error, such as "timeout"; or a pattern, in which * is any text, for
	// the kind or for kind and message as "kind: message".
	Match string
	// Do is job.ErrorRetry, job.ErrorFail or job.ErrorSnooze.
	Do job.ErrorAction
	// Delay is until the next attempt; zero leaves it to the job's retry policy.
	Delay time.Duration
}

// MarshalJSON writes what the API reads.
func (p ErrorPolicy) MarshalJSON() ([]byte, error) {
	return json.Marshal(job.ErrorPolicy{Match: p.Match, Action: p.Do, Delay: job.DurationOf(p.Delay)})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (p *ErrorPolicy) UnmarshalJSON(b []byte) error {
	var w job.ErrorPolicy
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*p = ErrorPolicy{w.Match, w.Action, w.Delay.Duration()}
	return nil
}

type plainDefaults TypeDefaults // without its methods

// defaultsJSON is a TypeDefaults as the API reads it.
type defaultsJSON struct {
	plainDefaults
	Timeout job.Duration `json:"timeout,omitempty"`
	Lease   job.Duration `json:"lease,omitempty"`
}

// MarshalJSON writes what the API reads.
func (d TypeDefaults) MarshalJSON() ([]byte, error) {
	return json.Marshal(defaultsJSON{plainDefaults(d), job.DurationOf(d.Timeout), job.DurationOf(d.Lease)})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (d *TypeDefaults) UnmarshalJSON(b []byte) error {
	var w defaultsJSON
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*d = TypeDefaults(w.plainDefaults)
	d.Timeout, d.Lease = w.Timeout.Duration(), w.Lease.Duration()
	return nil
}
