package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen checkpoint.go

//msgp:replace job.Time with:int64
//msgp:replace job.Fence with:uint64

// Checkpoint describes the data that a handler saved for the next attempt. The checkpoint is
// deleted when the job completes.
//
// A Checkpoint is immutable.
//
//apigen:public
type Checkpoint struct {
	// Fence is the fencing token of the attempt that saved the checkpoint.
	Fence job.Fence `json:"fence" msg:"f"`
	// Seq is the checkpoint's sequence number within its attempt, starting at 1.
	Seq int64 `json:"-" msg:"s"`
	// At is when the checkpoint was saved.
	At job.Time `json:"at" msg:"a"`
	// Bytes is the size of the checkpoint data, in bytes.
	//
	// The handler receives the data along with the job. Other clients request the data with GET
	// /v1/jobs/{id}/checkpoint.
	Bytes int    `json:"bytes" msg:"n"`
	Data  []byte `json:"-" msg:"d,omitempty"`
}

// CheckpointData returns the data of the job's checkpoint, or nil if it has none.
func (j *Job) CheckpointData() []byte {
	if j.Checkpoint == nil {
		return nil
	}
	return j.Checkpoint.Data
}
