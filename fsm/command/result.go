package command

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64
//msgp:replace job.State with:uint8
//msgp:replace job.Outcome with:uint8
//msgp:replace job.DedupOutcome with:uint8
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// Result answers one item of an entry. The zero Result is a success with nothing
// to tell.
type Result struct {
	// Index is that of the log entry.
	Index uint64 `msg:"i"`
	// Job is the job that was made or, for a repeated idempotency key, found.
	Job job.ID `msg:"j,omitempty"`
	// Jobs are those of a SubmitAll, in order.
	Jobs []job.ID `msg:"js,omitempty"`
	// Existing reports that Job already existed. DedupOutcome is how the submission was merged into
	// it, and is zero if the idempotency key matched.
	Existing     bool             `msg:"x,omitempty"`
	DedupOutcome job.DedupOutcome `msg:"jn,omitempty"`
	// Dispatched means that a Submit's Assign was carried out, by this entry: a repeated
	// result never says so.
	Dispatched bool `msg:"d,omitempty"`
	// Run is the run that was begun, or told of the end of a step, with its next turn in the same
	// entry if Transitioned says so. A repeated result says neither.
	Run          job.ID `msg:"ru,omitempty"`
	Transitioned bool   `msg:"tu,omitempty"`
	// Replayed means that the request was recorded before, by the entry of Index, and
	// that nothing happened now: this is the answer of then.
	Replayed bool `msg:"rp,omitempty"`
	// AffectedCount is how many jobs a command on many of them changed.
	AffectedCount int `msg:"c,omitempty"`
	// LastLogLineSeq is the last line that is stored of the log after an AppendLog.
	LastLogLineSeq int64 `msg:"ls,omitempty"`
	// Err is why the command was refused; nothing was stored then.
	Err *job.Error `msg:"e,omitempty"`
}

// Error returns Err as an error, nil for a success.
func (r Result) Error() error {
	if r.Err == nil {
		return nil
	}
	return r.Err
}
