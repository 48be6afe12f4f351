package job

//go:generate go run ../../internal/msgpgen checkpoint.go

//msgp:replace Time with:int64
//msgp:replace Fence with:uint64

// Checkpoint is how far a job has come, in the words of its handler: the next attempt gets it.
// It is immutable, and gone when the job has completed.
type Checkpoint struct {
	// Fence is that of the attempt that has stored it, Seq its number among those of the
	// attempt, from 1.
	Fence Fence `json:"fence" msg:"f"`
	Seq   int64 `json:"-" msg:"s"`
	At    Time  `json:"at" msg:"a"`
	// Bytes is the length of Data, which only the handler gets with its job; others ask for it
	// (GET /v1/jobs/{id}/checkpoint).
	Bytes int    `json:"bytes" msg:"n"`
	Data  []byte `json:"-" msg:"d,omitempty"`
}

// CheckpointData is the data of the job's checkpoint, nil for none.
func (j *Job) CheckpointData() []byte {
	if j.Checkpoint == nil {
		return nil
	}
	return j.Checkpoint.Data
}
