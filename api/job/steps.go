package job

//go:generate go run ../../internal/cmd/msgpgen steps.go

//msgp:replace Time with:int64
//msgp:replace JSON with:[]byte

import "slices"

// Limits on a job's durable steps.
const (
	// MaxSteps is the maximum number of steps, sleeps and waits in a job. MaxStepsSize is the maximum
	// combined size, in bytes, of the step results and the job's buffered signals.
	MaxSteps     = 1000
	MaxStepsSize = 256 << 10
	// MaxSignals is the maximum number of buffered signals per job, not counting those that
	// the job is waiting for. A signal is buffered until a step consumes it.
	MaxSignals = 100
)

// Steps records the progress of a job whose handler uses durable steps. It must not be modified.
type Steps struct {
	// Done holds the finished steps, in order.
	//
	// When the job completes, the step results are discarded.
	Done []Step `json:"done,omitempty" msg:"d,omitempty"`
	// Waits holds the sleeps and waits that have started and not yet ended.
	Waits []StepWait `json:"waits,omitempty" msg:"ws,omitempty"`
	// Unfinished sleeps and waits that the handler was not waiting for when the job was last suspended. They
	// keep their deadlines, but do not wake the job.
	//
	// They keep their deadlines, in case a later attempt reaches them again.
	AbandonedWaits []StepWait `json:"abandoned_waits,omitempty" msg:"aw,omitempty"`
	// Suspended is true from the time an attempt ends because of `waits` until the next attempt begins.
	//
	// A suspended job does not occupy an agent.
	Suspended bool `json:"suspended,omitempty" msg:"su,omitempty"`
	// Signals that have been received but not yet consumed by a step.
	Signals []Signal `json:"signals,omitempty" msg:"s,omitempty"`
}

// Step is a finished durable step. Later attempts of the job reuse the stored result instead of
// running the step again.
type Step struct {
	// Name is the name of the step.
	Name string `json:"name" msg:"n"`
	// Result is the value that the step returned, or the payload of its signal. Omitted for a sleep, for a
	// failure and once the job has completed.
	Result JSON `json:"result,omitempty" msg:"r,omitempty"`
	// Error is the failure that the handler recorded for the step. For a wait that received no signal, the
	// kind is `timeout`.
	Error *Failure `json:"error,omitempty" msg:"e,omitempty"`
	// At is when the step finished.
	At Time `json:"at" msg:"a"`
}

// StepWait is a step that waits for a signal or a given time.
type StepWait struct {
	// Step is the name of the waiting step.
	Step string `json:"step" msg:"n"`
	// Signal is the name of the awaited signal. Omitted if the step is only sleeping.
	Signal string `json:"signal,omitempty" msg:"s,omitempty"`
	// Until is when the sleep ends or the wait for the signal times out. Omitted if there is no deadline.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
}

// Signal is a named message that was sent to a job or a workflow run.
type Signal struct {
	// Name is the name of the signal.
	Name string `json:"name" msg:"n"`
	// Payload is the JSON value sent with the signal.
	Payload JSON `json:"payload" msg:"p"`
	// At is when the signal was received.
	At Time `json:"at" msg:"a"`
	// By is the identity that sent the signal.
	By string `json:"by,omitempty" msg:"b,omitempty"`
}

// Finished returns the finished step with the given name, or nil.
func (s *Steps) Finished(name string) *Step {
	if i := slices.IndexFunc(s.Done, func(step Step) bool { return step.Name == name }); i >= 0 {
		return &s.Done[i]
	}
	return nil
}

// PendingWait returns the unfinished sleep or wait with the given step name, if there is one.
func (s *Steps) PendingWait(name string) (StepWait, bool) {
	if i := slices.IndexFunc(s.Waits, func(w StepWait) bool { return w.Step == name }); i >= 0 {
		return s.Waits[i], true
	}
	return StepWait{}, false
}

// IsSuspended returns s.Suspended, or false if s is nil.
func (s *Steps) IsSuspended() bool { return s != nil && s.Suspended }
