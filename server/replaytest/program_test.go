package replaytest

const (
	jobType = "replay.program"
	// rootAttempts is the max_attempts of a submitted program. By default, a child has one attempt.
	rootAttempts = 3
	// neverMillis is a duration that no test outlasts.
	neverMillis = 3_600_000
)

// A program is the payload of a job. Its result is its trace: the values and errors that the handler
// has received, separated by spaces.
type program struct {
	// ID identifies the program in effects. A parent sets it to its own ID, a slash and the step's name.
	ID           string      `json:"id,omitempty"`
	AllowCleanup bool        `json:"allow_cleanup,omitempty"`
	Body         []statement `json:"body,omitempty"`
	// Next is the payload with which the job continues as new.
	Next *program `json:"next,omitempty"`
}

type op string

// Each of these statements is one durable step, and adds its value to the trace.
const (
	opStep   op = "step"   // reports an effect, with up to MaxAttempts and a backoff of Millis
	opSleep  op = "sleep"  // sleeps for Millis
	opWait   op = "wait"   // waits for Signal, with a timeout of Millis
	opInvoke op = "invoke" // runs Child, with up to MaxAttempts
	opMap    op = "map"    // runs the invokes in Body, as the children of one step
	opRace   op = "race"   // races the sleeps, waits and invokes in Body, as branches of one step
)

// These statements use the constructs of the handler's language.
const (
	opThrow  op = "throw"  // throws Name
	opPause  op = "pause"  // waits for Millis on a native timer
	opTry    op = "try"    // runs Body, Catch and Finally, and treats an error as OnError specifies
	opSaga   op = "saga"   // runs Body in a saga block
	opLoop   op = "loop"   // runs Body Count times, and adds the iteration to the names of its steps
	opAll    op = "all"    // runs Body concurrently, and throws the leftmost error when all have ended
	opGather op = "gather" // runs Body concurrently until Join throws, and traces how many branches succeeded
	opFirst  op = "first"  // races the steps in Body natively, runs Then, and treats the rest as Losers specifies
)

type statement struct {
	Op          op          `json:"op"`
	Name        string      `json:"name"`
	Millis      int         `json:"ms,omitempty"`
	Signal      string      `json:"signal,omitempty"`
	Count       int         `json:"count,omitempty"`
	MaxAttempts int         `json:"max_attempts,omitempty"`
	Permanent   bool        `json:"permanent,omitempty"` // applies to the error of a throw
	OnError     string      `json:"on_error,omitempty"`  // swallow, rethrow or reword
	Losers      string      `json:"losers,omitempty"`    // await or cancel
	Child       *program    `json:"child,omitempty"`
	Body        []statement `json:"body,omitempty"`
	Then        []statement `json:"then,omitempty"`
	Catch       []statement `json:"catch,omitempty"`
	Finally     []statement `json:"finally,omitempty"`
	// Join is the spelling of a gather: plain, in_turn, as_completed or limited. Go always awaits every branch.
	Join string `json:"join,omitempty"`
	// TimeoutMillis is a step's timeout. A call that fails does so only after the timeout has cancelled it.
	TimeoutMillis int `json:"timeout_ms,omitempty"`
	// Undo is the compensation of a step in a saga block. The handler sets its ID as undoID does.
	Undo     *program `json:"undo,omitempty"`
	Always   bool     `json:"always,omitempty"`
	NoEffect bool     `json:"no_effect,omitempty"`

	// The remaining fields describe the outside world, and handlers ignore them. Each event has a cause
	// in the program, so that no outcome depends on the machine's speed.

	// Calls describes the first calls of a step's function, which fail. A later call succeeds.
	Calls []call `json:"calls,omitempty"`
	// AfterCallOf and AfterOutcomeOf name another statement. They block a step's function until that
	// statement's function has been called, or its outcome has been recorded.
	AfterCallOf    string `json:"after_call_of,omitempty"`
	AfterOutcomeOf string `json:"after_outcome_of,omitempty"`
	// WhileRunning occurs in the call that succeeds.
	WhileRunning event `json:"while_running,omitzero"`
	// AfterOutcome occurs when the cluster has recorded that success, but before the agent is notified.
	AfterOutcome event `json:"after_outcome,omitzero"`
	// WhenSuspended occurs when the agent first suspends the job for this step or its backoff.
	WhenSuspended event `json:"when_suspended,omitzero"`
	// AfterDeadline occurs when the step's timer of 1 ms has expired, but before the agent can poll.
	AfterDeadline event `json:"after_deadline,omitzero"`
}

// A call is one call of a step's function. The zero value succeeds.
type call struct {
	Fault fault `json:"fault"`
	// Works is set if the call does its work before it fails.
	Works bool `json:"works,omitempty"`
	// Cancels is set if the submitted job is cancelled during the call.
	Cancels bool `json:"cancels,omitempty"`
}

// A fault is the way in which a call fails.
type fault string

const (
	faultError     fault = "error"     // throws an ordinary error
	faultPermanent fault = "permanent" // throws a permanent error
	faultSnooze    fault = "snooze"    // snoozes, which is not an attempt
	faultLate      fault = "late"      // returns a value after its timeout; in Python, where that value would count, throws
	faultHang      fault = "hang"      // runs until the SDK stops it
	faultLost      fault = "lost"      // runs until its agent is killed, which is not an attempt
)

// call returns the call with the given index.
func (s *statement) call(index int) call {
	if index < len(s.Calls) {
		return s.Calls[index]
	}
	return call{}
}

// undoMarker separates the path of a step from its result, in the ID of its compensation.
const undoMarker = "!undo "

// undoID returns the ID of a step's compensation. The result is empty if the step did not complete.
func undoID(programID, step, result string) string {
	return programID + "/" + step + undoMarker + result
}

// An event is a client's request. A signal goes to the step's job, with the step's name as its payload.
// A cancellation goes to the submitted job.
type event struct {
	Signal string `json:"signal,omitempty"`
	Cancel bool   `json:"cancel,omitempty"`
}

// A stepID identifies a step among all jobs.
type stepID struct {
	Program string `json:"program"`
	Step    string `json:"step"`
}

// An effect is one call of a step's function.
type effect struct {
	stepID
	Attempt int    `json:"attempt"`
	Trace   string `json:"trace"`
}
