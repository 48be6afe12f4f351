package client

import (
	"encoding/json"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Unique keeps a job from being there twice. The zero value is for the same payload, as long
// as the job has not ended.
type Unique struct {
	// By names the parts by which two jobs are the same, besides the type: "payload",
	// "queue", "tags", JSON pointers into the payload such as "/customer/id", and "type" for
	// nothing else. Nil means the payload.
	By []string `json:"by"`
	// States are those in which the job is in the way of others; nil means all in which it
	// has not ended.
	States []job.State `json:"states"`
	// Period is how long it is in the way instead, from its submission and whatever becomes
	// of it.
	Period time.Duration `json:"period"`
	// OnConflict says what becomes of a submission that is the same; zero returns the job
	// that is there. With job.ConflictReject it is an *Error whose Job is that one.
	OnConflict job.OnConflict `json:"on_conflict"`
}

// MarshalJSON writes what the API reads.
func (u Unique) MarshalJSON() ([]byte, error) {
	return json.Marshal(job.Unique{By: u.By, States: job.StatesOf(u.States...), Period: job.DurationOf(u.Period), OnConflict: u.OnConflict})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (u *Unique) UnmarshalJSON(b []byte) error {
	var w job.Unique
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*u = Unique{By: w.By, Period: w.Period.Duration(), OnConflict: w.OnConflict}
	if w.States != 0 {
		u.States = w.States.List()
	}
	return nil
}

// Debounce delays a job until nothing was submitted with its key for a while. The last
// submission is the one that runs.
type Debounce struct {
	// Key is for submissions of the same type.
	Key string `json:"key"`
	// Wait is how long it must be quiet; it is required.
	Wait time.Duration `json:"wait"`
	// MaxWait bounds how long the first submission is put off; zero means that nothing does.
	MaxWait time.Duration `json:"max_wait"`
}

// MarshalJSON writes what the API reads.
func (d Debounce) MarshalJSON() ([]byte, error) {
	return json.Marshal(job.Debounce{Key: d.Key, Wait: job.DurationOf(d.Wait), MaxWait: job.DurationOf(d.MaxWait)})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (d *Debounce) UnmarshalJSON(b []byte) error {
	var w job.Debounce
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*d = Debounce{Key: w.Key, Wait: w.Wait.Duration(), MaxWait: w.MaxWait.Duration()}
	return nil
}

// Collect makes one job of many submissions. Its payload is the list of theirs, and
// everything else is that of the first.
type Collect struct {
	// Key is for submissions of the same type and queue.
	Key string `json:"key"`
	// Max is how many payloads make the job ready at once; zero means job.DefaultCollect.
	Max int `json:"max"`
	// Wait is how long the first one waits for others; it is required.
	Wait time.Duration `json:"wait"`
}

// MarshalJSON writes what the API reads.
func (c Collect) MarshalJSON() ([]byte, error) {
	if c.Max == 0 {
		c.Max = job.DefaultCollect
	}
	return json.Marshal(job.Collect{Key: c.Key, Max: c.Max, Wait: job.DurationOf(c.Wait)})
}

// UnmarshalJSON reads what MarshalJSON writes.
func (c *Collect) UnmarshalJSON(b []byte) error {
	var w job.Collect
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	*c = Collect{Key: w.Key, Max: w.Max, Wait: w.Wait.Duration()}
	return nil
}
