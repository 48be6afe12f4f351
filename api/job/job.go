package job

//go:generate go run ../../internal/msgpgen job.go

//msgp:replace Time with:int64
//msgp:replace Duration with:int64
//msgp:replace State with:uint8
//msgp:replace JSON with:[]byte

import "strconv"

// ID names a job. Ids come from one sequence assigned in apply: they grow in the
// order in which things were recorded, are the same on every node, and are never
// used twice. Zero is no job. The upper 16 bits are for the group of nodes that gave the
// id, for when there is more than one.
type ID int64

// RaftGroup returns the number of the group that gave the id.
func (id ID) RaftGroup() int { return int(id >> 48) }

// String returns the decimal form.
func (id ID) String() string { return strconv.FormatInt(int64(id), 10) }

// Fence tells attempts of one job apart: the log index of the dispatch. It only
// grows; whatever carries an older one is refused. Zero means "no attempt".
type Fence uint64

// Backoff is how the delay between attempts grows.
type Backoff uint8

// The backoffs. The zero value is exponential.
const (
	BackoffExponential Backoff = iota
	BackoffLinear
	BackoffFixed
	BackoffList
)

// Retry is the policy for the delay between a failed attempt and the next one.
// The zero value means the defaults of DefaultRetry.
type Retry struct {
	Backoff Backoff `json:"backoff,omitempty" msg:"b,omitempty"`
	// Initial is the first delay, Max the longest; zero means that of DefaultRetry.
	Initial Duration `json:"initial,omitempty" msg:"i,omitempty"`
	Max     Duration `json:"max,omitempty" msg:"m,omitempty"`
	// Multiplier is that of BackoffExponential; zero means 2.
	Multiplier float64 `json:"multiplier,omitempty" msg:"x,omitempty"`
	// Delays are the delays for BackoffList; after the last one it stays the same.
	Delays []Duration `json:"delays,omitempty" msg:"d,omitempty"`
	// NoJitter switches the jitter (±25 %) off.
	NoJitter bool `json:"no_jitter,omitempty" msg:"n,omitempty"`
}

// IsZero reports whether r says nothing; encoding/json's omitzero uses it.
func (r Retry) IsZero() bool {
	return r.Backoff == 0 && r.Initial == 0 && r.Max == 0 && r.Multiplier == 0 && len(r.Delays) == 0 && !r.NoJitter
}

// Spec is what a submission asks for, checked and with its defaults filled in.
type Spec struct {
	Type  string `json:"type" msg:"t"`
	Queue string `json:"queue" msg:"q"`
	// Payload is any JSON value; PayloadBytes are raw bytes. At most one is set.
	Payload      JSON   `json:"payload,omitempty" msg:"p,omitempty"`
	PayloadBytes []byte `json:"payload_bytes,omitempty" msg:"pb,omitempty"`
	// Priority is 0 to 9, higher first.
	Priority int `json:"priority" msg:"pr,omitempty"`
	// MaxAttempts counts executions that failed or timed out; at least 1.
	MaxAttempts int `json:"max_attempts" msg:"ma,omitempty"`
	// Retry is the delay policy between attempts.
	Retry Retry `json:"retry,omitzero" msg:"r,omitempty"`
	// Timeout bounds one attempt; zero means no limit.
	Timeout Duration `json:"timeout,omitempty" msg:"to,omitempty"`
	// Lease is how long an agent may be silent before its attempt is lost; zero
	// means the node's default (15 s). It lengthens that of the agent's session and
	// never shortens it: one heartbeat renews all that an agent has.
	Lease Duration `json:"lease,omitempty" msg:"le,omitempty"`
	// ExpiresAt is the deadline for the first start; zero means none.
	ExpiresAt Time `json:"expires_at,omitempty,omitzero" msg:"ex,omitempty"`
	// RunAt is when the job may first run; zero means at once.
	RunAt         Time     `json:"run_at,omitempty,omitzero" msg:"ra,omitempty"`
	Tags          []string `json:"tags,omitempty" msg:"tg,omitempty"`
	Metadata      Labels   `json:"metadata,omitempty" msg:"md,omitempty"`
	CorrelationID string   `json:"correlation_id,omitempty" msg:"ci,omitempty"`
	Traceparent   string   `json:"traceparent,omitempty" msg:"tp,omitempty"`
	// IdempotencyKey makes a repeated submission return the first job.
	IdempotencyKey string `json:"idempotency_key,omitempty" msg:"ik,omitempty"`
	// Retention is how long the job is kept after it ended; zero means the cluster's
	// default for its end state.
	Retention Duration `json:"retention,omitempty" msg:"rt,omitempty"`
	// Concurrency and Rate are the limits that the job shares with others, FairnessKey the
	// tenant whose turns it takes in its queue. None is nil.
	Concurrency []Concurrency `json:"concurrency,omitempty" msg:"cc,omitempty"`
	Rate        []Rate        `json:"rate,omitempty" msg:"rl,omitempty"`
	FairnessKey string        `json:"fairness_key,omitempty" msg:"fk,omitempty"`
	// KeyExpressions are the expressions that produced any of those keys. They are stored so that
	// admission can reject an edit that would change a key.
	KeyExpressions []string `json:"-" msg:"kx,omitempty"`
	// Requires selects the agents that may have the job (package selector); "" is all.
	Requires string `json:"requires,omitempty" msg:"rq,omitempty"`
	// Placement says which of them gets it, see ParsePlacement; "" is the least loaded.
	Placement string `json:"placement,omitempty" msg:"pc,omitempty"`
	// Unique, Debounce and Collect say when a submission becomes a part of a job that is
	// there, and DependsOn for which jobs this one waits. Nil means never, and none.
	Unique    *Unique    `json:"unique,omitempty" msg:"uq,omitempty"`
	Debounce  *Debounce  `json:"debounce,omitempty" msg:"db,omitempty"`
	Collect   *Collect   `json:"collect,omitempty" msg:"co,omitempty"`
	DependsOn *DependsOn `json:"depends_on,omitempty" msg:"do,omitempty"`
	// Batch is the batch that counts the job; zero is none.
	Batch ID `json:"batch,omitempty" msg:"ba,omitempty"`
}

// Job is one row: a piece of work, where it stands, and all its attempts.
// Rows are immutable; apply makes a new version with Clone.
//
// The spec is what was asked for. It hardly ever changes, so the versions of a job share it:
// who wants to change it takes MutableSpec. It is nil in the zero Job only.
type Job struct {
	ID ID `json:"id" msg:"id"`
	// Namespace is where it belongs with its queue, its agents and its schedule; "" is the
	// default one.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	*Spec     `msg:"s"`

	State State `json:"state" msg:"st"`
	// Rev grows by one with every recorded change of this job.
	Rev uint64 `json:"revision" msg:"rv"`
	// CreatedAt is when the submission was recorded, by the leader's clock.
	CreatedAt Time `json:"created_at" msg:"ca"`
	// ReadyAt is when a waiting job may run; in Pending it orders the queue within
	// one priority. Zero means that nobody knows: the job waits for others.
	ReadyAt Time `json:"ready_at,omitempty,omitzero" msg:"rd,omitempty"`
	// StartedAt is the dispatch of the newest attempt.
	StartedAt Time `json:"started_at,omitempty,omitzero" msg:"sa,omitempty"`
	// FinishedAt is when the job reached its end state.
	FinishedAt Time `json:"finished_at,omitempty,omitzero" msg:"fa,omitempty"`

	// Fence is that of the newest attempt. It is kept after the attempt's end.
	Fence Fence `json:"fence,omitempty" msg:"f,omitempty"`
	// Agent has the job in Dispatched and Running, and had it last otherwise.
	Agent string `json:"agent,omitempty" msg:"ag,omitempty"`
	// Failures counts attempts that failed or timed out: what MaxAttempts bounds.
	Failures int `json:"failures" msg:"nf,omitempty"`
	// Lost counts attempts whose agent vanished.
	Lost int `json:"lost" msg:"nl,omitempty"`
	// Snoozed counts attempts that ended with nothing done, to be tried again later.
	Snoozed int `json:"snoozed,omitempty" msg:"sn,omitempty"`
	// Attempts holds the newest attempts, at most MaxAttemptsKept, oldest first.
	// While the job is Dispatched or Running the last one is open (no FinishedAt).
	Attempts []Attempt `json:"attempts,omitempty" msg:"at,omitempty"`
	// AttemptsDropped counts older attempts that are no longer kept.
	AttemptsDropped int `json:"attempts_dropped,omitempty" msg:"ad,omitempty"`

	Result      JSON     `json:"result,omitempty" msg:"re,omitempty"`
	ResultBytes []byte   `json:"result_bytes,omitempty" msg:"rb,omitempty"`
	Error       *Failure `json:"error,omitempty" msg:"er,omitempty"`
	// ErrorGroup names those dead letters that failed like this one, see ErrorGroupOf; ""
	// for a job that is none.
	ErrorGroup string `json:"error_group,omitempty" msg:"eg,omitempty"`

	Progress *Progress `json:"progress,omitempty" msg:"pg,omitempty"`

	// CancelRequested is set while a running job is being asked to stop.
	CancelRequested bool   `json:"cancel_requested,omitempty" msg:"cr,omitempty"`
	CancelReason    string `json:"cancel_reason,omitempty" msg:"cx,omitempty"`

	// Paused is set while a waiting job, which is Scheduled then, is kept from its dispatch.
	Paused *Pause `json:"paused,omitempty" msg:"pz,omitempty"`

	// Schedule is the name of the schedule that made the job, and Tick the planned
	// time that it stands for, zero for one made by hand.
	Schedule string `json:"schedule,omitempty" msg:"sc,omitempty"`
	Tick     Time   `json:"tick,omitempty,omitzero" msg:"tk,omitempty"`
	// RunStep is the step of a run that the job does; nil for one that belongs to no run.
	RunStep *StepRef `json:"of,omitempty" msg:"of,omitempty"`
	// CallbackOf is the batch whose end has made the job; zero is none.
	CallbackOf ID `json:"callback_of,omitempty" msg:"cb,omitempty"`

	// Checkpoint is what an attempt has stored last for the next one; nil for nothing.
	Checkpoint *Checkpoint `json:"checkpoint,omitempty" msg:"ck,omitempty"`

	// Steps is how far the handler has come in its steps; nil for one without.
	Steps *Steps `json:"steps,omitempty" msg:"sp,omitempty"`

	// WaitingFor are the jobs that this one still waits for, or waited for when it ended.
	WaitingFor []ID `json:"waiting_for,omitempty" msg:"wf,omitempty"`
	// Collected is what a job that collects has gathered, until that is its payload.
	Collected *Collected `json:"collected,omitempty" msg:"cl,omitempty"`
	// Relations are what else binds the job to others; nil for none.
	Relations *Relations `json:"-" msg:"ti,omitempty"`

	// QueueChanged means that the job was put into another queue while it waited, and was not
	// dispatched since: an agent that was chosen before may not serve that queue.
	QueueChanged bool `json:"-" msg:"mv,omitempty"`

	// ExcludedFromTypeCounts means that the counters of its type leave the job out, because there are
	// too many types.
	ExcludedFromTypeCounts bool `json:"-" msg:"uc,omitempty"`

	// UnvalidatedInput means that an agent reported the job for a local schedule with a type or payload
	// other than the schedule's. That input was not validated, so the job cannot run again.
	UnvalidatedInput bool `json:"-" msg:"ua,omitempty"`

	// EventIndexes holds the log indexes at which the job changed, the newest
	// MaxEventIndexes of them, oldest first: where its events are in the feed.
	EventIndexes []uint64 `json:"-" msg:"tr,omitempty"`
}

// Clone returns a copy whose scalar fields and slice of attempts may be changed.
// What else it points to (payload, labels, failures) is shared and immutable.
func (j *Job) Clone() *Job {
	job := *j
	job.Attempts = append(make([]Attempt, 0, len(j.Attempts)+1), j.Attempts...)
	return &job
}

// MutableSpec gives a new version of a job a copy of its spec, and returns it to be changed.
func (j *Job) MutableSpec() *Spec {
	j.Spec = new(*j.Spec)
	return j.Spec
}

// LatestAttemptNumber returns the number of the newest attempt, counted from 1; zero when the
// job was never dispatched.
func (j *Job) LatestAttemptNumber() int {
	if n := len(j.Attempts); n > 0 {
		return j.Attempts[n-1].Number
	}
	return j.AttemptsDropped
}

// EverStarted reports whether an agent ever took the job: it has an attempt that was
// not revoked. ExpiresAt no longer counts then.
func (j *Job) EverStarted() bool {
	if j.AttemptsDropped > 0 {
		return true
	}
	for i := range j.Attempts {
		if j.Attempts[i].Outcome != OutcomeRevoked {
			return true
		}
	}
	return false
}

// Outcome is how an attempt ended.
type Outcome uint8

// The outcomes. The zero Outcome means that the attempt has not ended.
const (
	// OutcomeCompleted means that the handler returned a result.
	OutcomeCompleted Outcome = iota + 1
	// OutcomeFailed means that the handler returned an error or panicked.
	OutcomeFailed
	// OutcomeTimedOut means that the attempt took longer than its timeout.
	OutcomeTimedOut
	// OutcomeLost means that the agent was silent for longer than the lease.
	OutcomeLost
	// OutcomeRevoked means that the agent never began: it did not acknowledge the
	// dispatch, refused it, or handed it back.
	OutcomeRevoked
	// OutcomeCancelled means that the attempt stopped because it was asked to.
	OutcomeCancelled
	// OutcomeSnoozed means that the handler, or a policy of the job's type, has put the job
	// off. That is no failure.
	OutcomeSnoozed
)

// Attempt is one execution of a job on one agent.
type Attempt struct {
	// Number counts from 1.
	Number int    `json:"number" msg:"n"`
	Fence  Fence  `json:"fence" msg:"f"`
	Agent  string `json:"agent" msg:"a"`
	Node   string `json:"node,omitempty" msg:"no,omitempty"`
	// DispatchedAt and the other times are the leader's.
	DispatchedAt Time     `json:"dispatched_at" msg:"d"`
	FinishedAt   Time     `json:"finished_at,omitempty,omitzero" msg:"e,omitempty"`
	Outcome      Outcome  `json:"outcome,omitempty,omitzero" msg:"o,omitempty"`
	Error        *Failure `json:"error,omitempty" msg:"er,omitempty"`
	// OutputBytes is how long the output was that the handler has sent, in bytes.
	OutputBytes int64 `json:"sent,omitempty" msg:"se,omitempty"`
	// HasLog is set once the attempt has a log.
	HasLog bool `json:"logged,omitempty" msg:"lg,omitempty"`
}

// Failure says why an attempt, or a job, did not end well.
type Failure struct {
	// Kind groups failures: "error", "panic", "timeout", "exit", "lost",
	// "no_handler", "dependency", or a word of the handler's own.
	Kind    string `json:"kind" msg:"k"`
	Message string `json:"message" msg:"m,omitempty"`
	Stack   string `json:"stack,omitempty" msg:"s,omitempty"`
	// ExitCode is set when the attempt was a process that ended with a code.
	ExitCode *int `json:"exit_code,omitempty" msg:"x,omitempty"`
	// Permanent means that the handler said not to retry.
	Permanent bool `json:"permanent,omitempty" msg:"p,omitempty"`
}

// Progress is how far the handler says it is.
type Progress struct {
	Percent float64 `json:"percent,omitempty" msg:"p,omitempty"`
	Step    int     `json:"step,omitempty" msg:"s,omitempty"`
	Steps   int     `json:"steps,omitempty" msg:"n,omitempty"`
	Message string  `json:"message,omitempty" msg:"m,omitempty"`
	At      Time    `json:"at,omitempty,omitzero" msg:"a,omitempty"`
}

// LogLine is one line that a handler logged.
type LogLine struct {
	// Seq counts the lines of one attempt from 1, also those that are missing.
	Seq int64 `json:"seq" msg:"s"`
	// Time is the agent's clock.
	Time Time `json:"time" msg:"t"`
	// Level is debug, info, warn or error; for the output of a process, stdout or
	// stderr.
	Level string `json:"level" msg:"l"`
	Text  string `json:"text" msg:"x"`
	// Continued means that Text goes on in the next line of the same level: there was no
	// newline between them.
	Continued bool `json:"more,omitempty" msg:"m,omitempty"`
	// DroppedLines is how many lines are missing right before this one, DroppedBytes about how
	// long they were.
	DroppedLines int64 `json:"cut,omitempty" msg:"c,omitempty"`
	DroppedBytes int64 `json:"cut_bytes,omitempty" msg:"cb,omitempty"`
}

// Queue is one queue: it exists from the first job in it.
type Queue struct {
	// Namespace is where it belongs; "" is the default one.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name      string `json:"name" msg:"n"`
	Paused    bool   `json:"paused" msg:"p,omitempty"`
	// Reason says why it is paused.
	Reason   string `json:"reason,omitempty" msg:"r,omitempty"`
	PausedAt Time   `json:"paused_at,omitempty,omitzero" msg:"pa,omitempty"`
	// PausedBy is the name of the token with which it was paused; "" for none.
	PausedBy string `json:"paused_by,omitempty" msg:"pb,omitempty"`
	// PausedUntil is when it goes on by itself; zero means never.
	PausedUntil Time `json:"paused_until,omitempty,omitzero" msg:"pu,omitempty"`
	// Retention is how long its jobs are kept after they ended; nil leaves it to the
	// namespace.
	Retention *Retention `json:"retention,omitempty" msg:"re,omitempty"`
}
