package job

//go:generate go run ../../internal/msgpgen log_chunk.go

//msgp:replace Fence with:uint64
//msgp:replace job.Fence with:uint64

// LogChunk is what is stored of a log at once: consecutive lines of one attempt.
type LogChunk struct {
	Fence Fence     `json:"fence" msg:"f"`
	Lines []LogLine `json:"lines" msg:"l"`
}
