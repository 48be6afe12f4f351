package job

//go:generate go run ../../internal/msgpgen steps.go

//msgp:replace Time with:int64
//msgp:replace JSON with:[]byte

import "slices"

// Limits on the steps of a job.
const (
	// MaxSteps bounds how many a job has, MaxStepsSize what they return, with the signals that
	// nobody has waited for yet, in bytes.
	MaxSteps     = 1000
	MaxStepsSize = 256 << 10
	// MaxSignals bounds the signals that nobody has waited for yet.
	MaxSignals = 100
)

// Steps is how far a job has come whose handler works in steps. It is immutable.
type Steps struct {
	// Done are those that have ended, in this order. When the job has completed they keep no
	// results.
	Done []Step `json:"done,omitempty" msg:"d,omitempty"`
	// Wait is what the job waits for between two attempts, nil for nothing.
	Wait *StepWait `json:"wait,omitempty" msg:"w,omitempty"`
	// Signals are those for which no step has waited yet, oldest first.
	Signals []Signal `json:"signals,omitempty" msg:"s,omitempty"`
}

// Step is one that has ended: the next attempts get its result instead of doing it again.
type Step struct {
	Name string `json:"name" msg:"n"`
	// Result is what it returned. Nil, of one that waited for a signal, means that none came.
	Result JSON `json:"result,omitempty" msg:"r,omitempty"`
	At     Time `json:"at" msg:"a"`
}

// StepWait is a step that needs no agent: it ends with a signal or at a time.
type StepWait struct {
	Step string `json:"step" msg:"n"`
	// Signal is the name of the signal; "" for a step that only waits for its time.
	Signal string `json:"signal,omitempty" msg:"s,omitempty"`
	// Until is when it ends in any case; zero means never.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
}

// Signal is what somebody has told a job.
type Signal struct {
	Name    string `json:"name" msg:"n"`
	Payload JSON   `json:"payload" msg:"p"`
	At      Time   `json:"at" msg:"a"`
	By      string `json:"by,omitempty" msg:"b,omitempty"`
}

// HasFinished reports whether the named step has finished.
func (s *Steps) HasFinished(name string) bool {
	return slices.ContainsFunc(s.Done, func(step Step) bool { return step.Name == name })
}

// Waiting reports whether the job waits for a signal, or until a time, that a step has named.
func (s *Steps) Waiting() bool { return s != nil && s.Wait != nil }
