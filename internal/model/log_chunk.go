package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen log_chunk.go

//msgp:replace job.Fence with:uint64

// LogChunk is the unit in which job logs are stored. It holds consecutive lines of one attempt. A chunk of
// a job's stored output has Output instead.
type LogChunk struct {
	Fence job.Fence     `json:"fence" msg:"f"`
	Lines []job.LogLine `json:"lines" msg:"l"`

	Output *OutputBatch `json:"-" msg:"o,omitempty"`
}
