package job

import "slices"

// Limits on a job's durable steps.
const (
	// MaxSteps is the maximum number of steps of all kinds in a job. A map is one step.
	MaxSteps = 10_000
	// MaxPendingSteps is the maximum number of unfinished sleeps, waits and child steps in a job.
	MaxPendingSteps = 1000
	// MaxStepResultBytes is the maximum size of one step's result.
	MaxStepResultBytes = MaxPayloadBytes
	// MaxHistoryBytes is the maximum combined size of the results of a job's steps and children.
	MaxHistoryBytes = 64 << 20
	// MaxSignalBytes is the maximum combined size of a job's buffered signals.
	MaxSignalBytes = 256 << 10
	// MaxSignals is the maximum number of buffered signals per job, not counting those that
	// the job is waiting for. A signal is buffered until a step consumes it.
	MaxSignals = 100
	// MaxRaceWaits is the maximum number of signals and timers in one race.
	MaxRaceWaits = 32
)

// The kinds of errors that durable steps produce.
const (
	// StepCancelledKind marks a step that its own handler has cancelled.
	StepCancelledKind = "step_cancelled"
	// JobCancelledKind marks the steps through which a handler received the cancellation of its job.
	JobCancelledKind = "job_cancelled"
	// DivergedKind marks a job whose handler no longer matches its recorded steps.
	DivergedKind = "diverged"
	// SnoozedKind marks a step or an attempt that its own handler has snoozed.
	SnoozedKind = "snoozed"
	// CleanupTimeoutKind marks a cancelled job whose handler did not clean up in time.
	CleanupTimeoutKind = "cleanup_timeout"
)

// StepKind is what a durable step does. A recorded step satisfies only a step of the same kind.
type StepKind string

// The kinds of durable steps.
const (
	StepFunction StepKind = "step"   // calls a function
	StepSleep    StepKind = "sleep"  // waits for a duration
	StepSignal   StepKind = "wait"   // waits for a signal
	StepInvoke   StepKind = "invoke" // waits for one child
	StepMap      StepKind = "map"    // waits for all its children
	StepRace     StepKind = "race"   // waits for the first successful child, signal or timer
	StepDetach   StepKind = "detach" // starts an independent job or run
	// StepCompensation waits for the child that undoes a step of a saga. The cluster adds it, and no handler reaches it.
	StepCompensation StepKind = "compensation"
)

// Steps records the progress of a job whose handler uses durable steps. It must not be modified.
type Steps struct {
	// Done holds the first finished steps, in order, up to about 32 KiB. GET /v1/jobs/{id}/steps lists all.
	Done []Step `json:"done,omitempty" msg:"d,omitempty"`
	// More is the number of finished steps that follow those in `done`.
	More int `json:"more,omitempty" msg:"m,omitempty"`
	// ChildSteps holds the invoke, map and race steps that have no final outcome yet.
	ChildSteps []ChildStep `json:"child_steps,omitempty" msg:"cs,omitempty"`
	// Waits holds the sleeps and waits that have started and not yet ended, and the steps that wait for a retry.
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
	// Continuations is the number of times that the job has continued as new.
	Continuations int `json:"continuations,omitempty" msg:"cn,omitempty"`
	// Cleanup is set if the handler has asked to clean up when the job is cancelled.
	Cleanup *Cleanup `json:"cleanup,omitempty" msg:"cl,omitempty"`
	// Sagas is the state of the job's saga blocks. Omitted if there are none.
	Sagas *Sagas `json:"sagas,omitempty" msg:"sg,omitempty"`
}

// Cleanup describes a job whose handler receives cancellation as an error, and may then run more steps.
type Cleanup struct {
	// Timeout is how long the handler may take to clean up.
	Timeout Duration `json:"timeout" msg:"t"`
	// Until is when the cancellation is forced. Omitted until the job is cancelled.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
	// Step is the first step that failed because of the cancellation. Omitted until there is one.
	Step string `json:"step,omitempty" msg:"s,omitempty"`
}

// Step is a finished durable step. Later attempts of the job reuse the stored result instead of
// running the step again.
type Step struct {
	// Name is the name of the step.
	Name string `json:"name" msg:"n"`
	// Kind is step, sleep, wait, invoke, map, race, detach or compensation.
	Kind StepKind `json:"kind" msg:"k"`
	// Number is the step's position in the order of finishing, starting at 1.
	Number int `json:"number" msg:"i"`
	// After is the number of the latest step whose outcome the handler had received when it began this one.
	After int `json:"after,omitempty" msg:"af,omitempty"`
	// Attempts is the number of times that the step's function ran to its end. Omitted if it was not retried.
	Attempts int `json:"attempts,omitempty" msg:"na,omitempty"`
	// Digest identifies the step's input. Its format depends on the SDK.
	Digest string `json:"digest,omitempty" msg:"dg,omitempty"`
	// Signal is the name of the signal that a wait was for, or that won a race.
	Signal string `json:"signal,omitempty" msg:"s,omitempty"`
	// Children counts the children of an invoke, map or race.
	Children *Children `json:"children,omitempty" msg:"c,omitempty"`
	// Result is the value that the step or its child returned, the payload of its signal, or the ID of its
	// detached job or run. Omitted for a sleep, a map and a failure.
	Result JSON `json:"result,omitempty" msg:"r,omitempty"`
	// Binary reports whether the child returned bytes, in which case result is a base64 string.
	Binary bool `json:"binary,omitempty" msg:"b,omitempty"`
	// Error is the step's final failure. For a wait that received no signal, the
	// kind is `timeout`.
	Error *Failure `json:"error,omitempty" msg:"e,omitempty"`
	// StartedAt is when the step began.
	StartedAt Time `json:"started_at" msg:"sa"`
	// At is when the step finished.
	At Time `json:"at" msg:"a"`
	// Epoch is part of the idempotency key of a failed function, which a manual retry keeps.
	Epoch int `json:"epoch,omitempty" msg:"ep,omitempty"`
	// OutputAttempt is the attempt in which the job's kept output ended when the step's function succeeded. A retry
	// from the next step replaces the output after that point. Omitted if the job had no output.
	OutputAttempt int `json:"output_attempt,omitempty" msg:"oa,omitempty"`
	// OutputBytes is the size of that attempt's kept output at the time.
	OutputBytes int64 `json:"output_size,omitempty" msg:"ob,omitempty"`
	// Previous is the name of the step with the preceding number. Omitted for the steps in a job's `done` list.
	Previous string `json:"previous,omitempty" msg:"pv,omitempty"`
}

// StepWait is a step that waits for a signal, for a given time or for its next attempt.
type StepWait struct {
	// Step is the name of the waiting step.
	Step string `json:"step" msg:"n"`
	// Signal is the name of the awaited signal. Omitted if the step is only sleeping.
	Signal string `json:"signal,omitempty" msg:"s,omitempty"`
	// StartedAt is when the sleep or wait began.
	StartedAt Time `json:"started_at" msg:"sa"`
	// Until is when the sleep ends or the wait for the signal times out. Omitted if there is no deadline.
	Until Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
	// After is as in a finished step.
	After int `json:"after,omitempty" msg:"af,omitempty"`
	// Retry is set if the step's function has failed, and runs again at `until`.
	Retry *StepRetry `json:"retry,omitempty" msg:"r,omitempty"`
}

// StepRetry counts the unsuccessful attempts of a step's function.
type StepRetry struct {
	// Attempts is the number of attempts so far, including those that were snoozed.
	Attempts int `json:"attempts" msg:"n,omitempty"`
	// Failures is the number of attempts that count toward the step's max_attempts.
	Failures int `json:"failures" msg:"f,omitempty"`
	// Error is the error of the last attempt. A long message is truncated.
	Error *Failure `json:"error,omitempty" msg:"e,omitempty"`
	// Epoch is part of the step's idempotency key.
	Epoch int `json:"epoch,omitempty" msg:"ep,omitempty"`
}

// Kind returns StepFunction, StepSleep or StepSignal.
func (w StepWait) Kind() StepKind {
	if w.Retry != nil {
		return StepFunction
	}
	if w.Signal == "" {
		return StepSleep
	}
	return StepSignal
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

// Finished returns the step in s.Done with the given name, or nil.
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

// ChildStep returns the entry of s.ChildSteps with the given name, or nil. The receiver may be nil.
func (s *Steps) ChildStep(name string) *ChildStep {
	if s == nil {
		return nil
	}
	for i := range s.ChildSteps {
		if s.ChildSteps[i].Name == name {
			return &s.ChildSteps[i]
		}
	}
	return nil
}

// IsSuspended returns s.Suspended, or false if s is nil.
func (s *Steps) IsSuspended() bool { return s != nil && s.Suspended }

// FinishedCount returns the number of finished steps, or zero if s is nil.
func (s *Steps) FinishedCount() int {
	if s == nil {
		return 0
	}
	return len(s.Done) + s.More
}

// CleanupDeadline returns s.Cleanup.Until, or zero if s is nil or the job has no cleanup to do.
func (s *Steps) CleanupDeadline() Time {
	if s == nil || s.Cleanup == nil {
		return 0
	}
	return s.Cleanup.Until
}
