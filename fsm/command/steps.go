package command

//go:generate go run ../../internal/cmd/msgpgen steps.go

//msgp:replace job.StepKind with:string
//msgp:replace job.ID with:int64
//msgp:replace job.Fence with:uint64
//msgp:replace job.JSON with:[]byte
//msgp:replace job.Duration with:int64

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// SaveStep stores the outcome of a durable step of the current attempt. A step that has already
// finished is left unchanged.
type SaveStep struct {
	Job    job.ID       `msg:"j"`
	Fence  job.Fence    `msg:"f"`
	Name   string       `msg:"n"`
	Result job.JSON     `msg:"r,omitempty"`
	Error  *job.Failure `msg:"e,omitempty"`
	// RunTime and Handled are explained in wire.Step.
	RunTime job.Duration `msg:"d,omitempty"`
	Handled []string     `msg:"h,omitempty"`
	// IsWait is set if the step sleeps, or waits for Signal. The first command for such a step stores
	// its deadline. The step finishes with the first command that finds the wait over. With a signal,
	// a Timeout of zero means no deadline.
	IsWait  bool         `msg:"w,omitempty"`
	Signal  string       `msg:"s,omitempty"`
	Timeout job.Duration `msg:"t,omitempty"`
}

// Kind implements Command.
func (*SaveStep) Kind() Kind { return KindSaveStep }

// SignalJob sends a signal to a job. The signal is stored until the job waits for a signal with the
// same name.
type SignalJob struct {
	Job     job.ID   `msg:"j"`
	Name    string   `msg:"n"`
	Payload job.JSON `msg:"p"`
	// ExpectedRev, if nonzero, rejects the command unless the job has this revision.
	ExpectedRev uint64 `msg:"v,omitempty"`
}

// Kind implements Command.
func (*SignalJob) Kind() Kind { return KindSignalJob }

// StartChildren begins a child step of the current attempt, and creates a page of its children. The
// page is ignored unless it starts where the previous one ended, so each child is created once.
type StartChildren struct {
	Job      job.ID       `msg:"j"`
	Fence    job.Fence    `msg:"f"`
	Name     string       `msg:"n"`
	StepKind job.StepKind `msg:"k"`
	// The remaining fields are explained in wire.Step and wire.StepChildren.
	Count    int          `msg:"c,omitempty"`
	Digest   string       `msg:"d,omitempty"`
	Timeout  job.Duration `msg:"t,omitempty"`
	Handled  []string     `msg:"h,omitempty"`
	Offset   int          `msg:"o,omitempty"`
	Children []Child      `msg:"ch,omitempty"`
}

// Kind implements Command.
func (*StartChildren) Kind() Kind { return KindStartChildren }

// Child is an admitted job or run. Exactly one field is set.
type Child struct {
	Job *Submit        `msg:"j,omitempty"`
	Run *model.RunSpec `msg:"r,omitempty"`
}

// StopChildren fails the child steps of a job that have timed out, and cancels the next page of the
// children that the job no longer waits for.
type StopChildren struct {
	Job job.ID `msg:"j"`
}

// Kind implements Command.
func (*StopChildren) Kind() Kind { return KindStopChildren }
