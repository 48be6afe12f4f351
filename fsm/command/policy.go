package command

//go:generate go run ../../internal/msgpgen policy.go

//msgp:replace job.Time with:int64
//msgp:replace job.ID with:int64

import "github.com/orrery-io/orrery/api/job"

// PauseJob keeps a waiting job from its dispatch, or ends that.
type PauseJob struct {
	Job    job.ID `msg:"j"`
	Paused bool   `msg:"p,omitempty"`
	Reason string `msg:"r,omitempty"`
	// Until is when a paused one goes on by itself; zero means never.
	Until job.Time `msg:"u,omitempty"`
	// ExpectedRev has the command refused when the job has another revision; zero takes any.
	ExpectedRev uint64 `msg:"v,omitempty"`
}

// Kind implements Command.
func (*PauseJob) Kind() Kind { return KindPauseJob }

// SetRetention says how long jobs of a queue are kept after they ended. Without a queue it
// is about all jobs of the command's namespace.
type SetRetention struct {
	Queue string `msg:"q,omitempty"`
	// Retention replaces what was said before; nil says nothing any more.
	Retention *job.Retention `msg:"r,omitempty"`
}

// Kind implements Command.
func (*SetRetention) Kind() Kind { return KindSetRetention }
