package wire

//go:generate go run ../../cmd/msgpgen output.go

//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64

import "github.com/orrery-io/orrery/api/job"

// StoreOutput asks the leader to store an attempt's JSON output. The agent's node sends it ahead of each step,
// checkpoint and result. It always holds all output that the leader has not acknowledged.
type StoreOutput struct {
	Job     job.ID        `json:"job" msg:"job"`
	Fence   job.Fence     `json:"fence" msg:"fence"`
	Batches []OutputBatch `json:"batches,omitempty" msg:"batches,omitempty"`
	// Stop reports that raw bytes follow the batches, so that no later output of the job is stored.
	Stop bool `json:"stop,omitempty" msg:"stop,omitempty"`
}

// OutputBatch has the fields of model.OutputBatch.
type OutputBatch struct {
	Offset int64  `json:"offset" msg:"offset"`
	End    int64  `json:"end" msg:"end"`
	Values []byte `json:"values" msg:"values"`
}

// StoreOutputAck is the leader's response to StoreOutput. It confirms that the output before the offset End was
// stored or permanently rejected.
type StoreOutputAck struct {
	Job   job.ID    `json:"job" msg:"job"`
	Fence job.Fence `json:"fence" msg:"fence"`
	End   int64     `json:"end" msg:"end"`
	// Stopped reports that the cluster stores no more output of the attempt.
	Stopped bool `json:"stopped,omitempty" msg:"stopped,omitempty"`
}
