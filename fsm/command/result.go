package command

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64
//msgp:replace job.State with:uint8
//msgp:replace job.Outcome with:uint8
//msgp:replace job.DedupOutcome with:uint8
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// Result is the outcome of applying one item. The zero Result is a success with no details.
type Result struct {
	// Index is the log index of the entry.
	Index uint64 `msg:"i"`
	// Job is the job that was created, or the existing job if an idempotency key was repeated.
	Job job.ID `msg:"j,omitempty"`
	// Jobs lists the jobs of a SubmitAll, in submission order.
	Jobs []job.ID `msg:"js,omitempty"`
	// Duplicates lists the submissions of a SubmitAll that matched an existing job.
	Duplicates []Duplicate `msg:"ds,omitempty"`
	// Existing is true if the submission matched an existing job, so no job was created. The Job
	// field then holds the existing job's ID.
	//
	// DedupOutcome describes how a duplicate submission was merged into that job. It is zero if the
	// submission matched by idempotency key rather than by deduplication key.
	Existing     bool             `msg:"x,omitempty"`
	DedupOutcome job.DedupOutcome `msg:"jn,omitempty"`
	// Dispatched is true if this log entry also dispatched the job to the agent named in
	// Submit.Assign. It is false when the result is replayed for a retried request.
	Dispatched bool `msg:"d,omitempty"`
	// Run is the ID of the workflow run that the command started. If the command finished a step,
	// Run is that step's run.
	//
	// Transitioned is true if the same log entry also advanced that run by one transition.
	//
	// Neither field is set when a stored result is returned for a retried request.
	Run          job.ID `msg:"ru,omitempty"`
	Transitioned bool   `msg:"tu,omitempty"`
	// Replayed reports that the request was already applied by the entry at Index. Nothing was
	// changed, and this is the original result.
	Replayed bool `msg:"rp,omitempty"`
	// AffectedCount is the number of jobs or other rows that a bulk command changed.
	AffectedCount int `msg:"c,omitempty"`
	// LastLogLineSeq is the sequence number of the last stored log line after an AppendLog.
	LastLogLineSeq int64 `msg:"ls,omitempty"`
	// EventPosition is set for an EmitEvent command. One log entry can produce several events, and
	// this is the position of the emitted event among them.
	EventPosition uint32 `msg:"en,omitempty"`
	// Err is the reason the command was rejected. A rejected command stores nothing.
	Err *job.Error `msg:"e,omitempty"`
}

// Duplicate is a submission of a SubmitAll that created no job.
type Duplicate struct {
	// Item is the submission's position in SubmitAll.Jobs.
	Item int `msg:"i"`
	// Outcome is zero if the submission matched by idempotency key.
	Outcome job.DedupOutcome `msg:"o,omitempty"`
}

// Error returns Err as an error, or nil if the command succeeded.
func (r Result) Error() error {
	if r.Err == nil {
		return nil
	}
	return r.Err
}
