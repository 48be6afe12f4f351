package command

//go:generate go run ../../internal/cmd/msgpgen output.go

//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// AppendOutput stores JSON output of a job's latest attempt, which may have just finished. Values that start before
// the end of the attempt's stored output are ignored, so an offset is never stored twice.
type AppendOutput struct {
	Job     job.ID              `msg:"j"`
	Fence   job.Fence           `msg:"f"`
	Batches []model.OutputBatch `msg:"b,omitempty"`
	// Stop sets model.Job.OutputStopped once the batches are stored.
	Stop bool `msg:"s,omitempty"`
}

// Kind implements Command.
func (*AppendOutput) Kind() Kind { return KindAppendOutput }
