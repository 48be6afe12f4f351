package command

//go:generate go run ../../internal/msgpgen steps.go

//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64
//msgp:replace job.JSON with:[]byte

import "github.com/orrery-io/orrery/api/job"

// SaveStep keeps what a step of the current attempt has returned. One that has ended before is
// left as it is.
type SaveStep struct {
	Job    job.ID    `msg:"j"`
	Fence  job.Fence `msg:"f"`
	Name   string    `msg:"n"`
	Result job.JSON  `msg:"r"`
}

// Kind implements Command.
func (*SaveStep) Kind() Kind { return KindSaveStep }

// SignalJob tells a job something, which it gets when it waits for a signal of this name.
type SignalJob struct {
	Job     job.ID   `msg:"j"`
	Name    string   `msg:"n"`
	Payload job.JSON `msg:"p"`
	// ExpectedRev has the command refused when the job has another revision; zero takes any.
	ExpectedRev uint64 `msg:"v,omitempty"`
}

// Kind implements Command.
func (*SignalJob) Kind() Kind { return KindSignalJob }
