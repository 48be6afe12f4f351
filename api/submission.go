package api

import (
	"reflect"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Submission is the body of POST /v1/jobs. Only Type is required. A zero field takes the default
// of the job's type, or else of the server. Times and durations have millisecond precision, and
// durations are rounded up.
//
// A struct that embeds Submission inherits its MarshalJSON and UnmarshalJSON methods, so
// encoding/json ignores that struct's other fields. Use a named field instead.
//
// This struct is the only list of the fields. The server's decoder, the OpenAPI document and the
// CLI flags are derived from its tags through [SubmissionFields]. The server stores each field in
// the job.Spec field that has the same JSON name.
type Submission struct {
	Type  string `json:"type" doc:"Selects the handler." minLength:"1" maxLength:"200" example:"email.send"`
	Queue string `json:"queue,omitempty" doc:"The queue; it comes into being with the first job in it." maxLength:"200" default:"default"`
	// Payload is encoded with encoding/json. A json.RawMessage or job.JSON is sent unchanged.
	// UnmarshalJSON stores a json.RawMessage.
	Payload         any               `json:"payload,omitempty" doc:"Any JSON value, up to 1 MiB and 64 levels deep. The handler gets it as it was sent." template:"Any JSON value, the same for every tick. The handler is told the schedule and the planned time beside it."`
	PayloadBytes    []byte            `json:"payload_bytes,omitempty" doc:"Raw bytes in base64, instead of payload."`
	Priority        *int              `json:"priority,omitempty" doc:"Higher first; in order of arrival within one priority." minimum:"0" maximum:"9" default:"4"`
	RunAt           time.Time         `json:"run_at,omitzero" doc:"When the job may first run." template:"-"`
	Delay           time.Duration     `json:"delay,omitempty" doc:"How long from now until the job may first run, instead of run_at." template:"How long after its tick the job may first run."`
	MaxAttempts     int               `json:"max_attempts,omitempty" doc:"How many executions may fail or time out. 1 means that the job runs at most once." minimum:"1" maximum:"100" default:"5"`
	Retry           RetryPolicy       `json:"retry,omitzero" doc:"The delays between attempts."`
	Timeout         time.Duration     `json:"timeout,omitempty" doc:"Bounds one attempt; without it there is no limit."`
	Lease           time.Duration     `json:"lease,omitempty" doc:"How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s."`
	ExpiresIn       time.Duration     `json:"expires_in,omitempty" doc:"The job ends as expired when it was not started within this time." template:"The job ends as expired when it was not started within this time after its tick."`
	StartBy         time.Time         `json:"start_by,omitzero" doc:"The job ends as expired when it was not started by then, instead of expires_in." template:"-"`
	Tags            []string          `json:"tags,omitempty" doc:"Words to find the job by." maxItems:"32"`
	Metadata        map[string]string `json:"metadata,omitempty" doc:"Up to 64 keys and values to find the job by; the handler gets them too."`
	CorrelationID   string            `json:"correlation_id,omitempty" doc:"Ties together what belongs together." maxLength:"256"`
	Traceparent     string            `json:"traceparent,omitempty" doc:"W3C trace context; the header of this name is taken when the field is absent." template:"W3C trace context." maxLength:"64"`
	IdempotencyKey  string            `json:"idempotency_key,omitempty" doc:"The same key with the same body returns the first job for as long as that is kept; with a different body it is refused (422). May be sent as the header Idempotency-Key." template:"-" maxLength:"256"`
	Retention       time.Duration     `json:"retention,omitempty" doc:"How long the job is kept after it ended."`
	Concurrency     []job.Concurrency `json:"concurrency,omitempty" doc:"Limits on how much runs at once of what names the same key." maxItems:"8"`
	Rate            []job.Rate        `json:"rate,omitempty" doc:"Limits on how much starts per time of what names the same key." maxItems:"8"`
	FairnessKey     string            `json:"fairness_key,omitempty" doc:"The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has." maxLength:"200"`
	FairnessKeyFrom string            `json:"fairness_key_from,omitempty" doc:"An expression that fairness_key is computed from, as key_from is for the keys of limits." maxLength:"500" example:"\"tenant:\" + payload.tenant"`
	Requires        string            `json:"requires,omitempty" doc:"Which agents may have the job: a selector as for lists of agents." maxLength:"2000" example:"env=prod,gpu_utilization<50"`
	Placement       string            `json:"placement,omitempty" doc:"Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY." maxLength:"200" default:"least_loaded" example:"lowest gpu_utilization"`
	Unique          *UniquePolicy     `json:"unique,omitempty" doc:"Keeps the job from being there twice. true is enough for one with the same payload that has not ended." template:"Keeps the job from being there twice: a tick is skipped while the same one is there, whoever has made it."`
	Debounce        *DebouncePolicy   `json:"debounce,omitempty" doc:"Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs." template:"-"`
	Collect         *CollectPolicy    `json:"collect,omitempty" doc:"Makes one job of many submissions, with the list of their payloads; everything else is that of the first." template:"-"`
	DependsOn       *job.DependsOn    `json:"depends_on,omitempty" doc:"Has the job wait for the end of others. A list of ids is enough." template:"-"`
	Batch           job.ID            `json:"batch,omitempty" doc:"The batch that counts the job, which must be open." template:"-"`
}

// ScheduleTemplate is a submission that is stored and submitted later, by a schedule tick or at
// the end of a batch. Fields tagged template:"-" must be zero.
type ScheduleTemplate Submission

// SubmissionField describes one field of [Submission].
type SubmissionField struct {
	// Name is the field's JSON name.
	Name string
	// Doc describes the field in a submission, and TemplateDoc in a ScheduleTemplate.
	Doc, TemplateDoc string
	// NotInTemplate is set if a ScheduleTemplate cannot have the field.
	NotInTemplate bool
	// Field is the Go field.
	Field reflect.StructField
}

// SubmissionFields returns the fields of [Submission] in declaration order.
func SubmissionFields() (fields []SubmissionField) {
	for f := range reflect.TypeFor[Submission]().Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		field := SubmissionField{Name: name, Doc: f.Tag.Get("doc"), TemplateDoc: f.Tag.Get("template"), Field: f}
		if field.NotInTemplate = field.TemplateDoc == "-"; field.NotInTemplate || field.TemplateDoc == "" {
			field.TemplateDoc = field.Doc
		}
		fields = append(fields, field)
	}
	return fields
}

// RetryPolicy sets the delay between attempts. The zero value doubles the delay from 1 second up to
// 10 minutes, with jitter.
type RetryPolicy struct {
	Backoff    job.Backoff     `json:"backoff,omitempty" doc:"How the delay grows. \"exponential\" by default." enum:"exponential,linear,fixed,list"`
	Initial    time.Duration   `json:"initial,omitzero" doc:"The first delay; 1s by default."`
	Max        time.Duration   `json:"max,omitzero" doc:"The longest delay; 10m by default."`
	Multiplier float64         `json:"multiplier,omitempty" doc:"Of exponential; 2 by default." minimum:"1" maximum:"100"`
	Delays     []time.Duration `json:"delays,omitempty" doc:"Of list: the delay before each attempt; the last one repeats." maxItems:"100"`
	NoJitter   bool            `json:"no_jitter,omitempty" doc:"Switches the jitter (±25 %) off."`
}

// UniquePolicy prevents duplicate jobs. The zero value deduplicates by type and payload until the
// job has finished.
type UniquePolicy struct {
	By         []string       `json:"by,omitempty" doc:"The parts by which two jobs are the same, besides the type: payload (what an absent list means), queue, tags, JSON pointers into the payload such as /customer/id, or type for nothing else." maxItems:"16"`
	States     []job.State    `json:"states,omitempty" doc:"The states in which the job is in the way of others; all in which it has not ended by default. Finished jobs don't count unless they are named."`
	Period     time.Duration  `json:"period,omitzero" doc:"How long it is in the way instead, from its submission and whatever becomes of it. It is kept for as long."`
	OnConflict job.OnConflict `json:"on_conflict,omitempty" doc:"What becomes of a submission that is the same: the answer is the job that is there; it is refused (409, not_unique), with the id of that job; or it replaces that job while it waits, and waits for its end when an agent has it. \"return\" by default." enum:"return,reject,replace"`
}

// DebouncePolicy delays a job until no submission with its key has arrived for a while. The last
// submission runs.
type DebouncePolicy struct {
	Key     string        `json:"key,omitempty" doc:"Submissions of one type with the same key are one job." maxLength:"256"`
	Wait    time.Duration `json:"wait" doc:"The job runs when there was no other submission for so long."`
	MaxWait time.Duration `json:"max_wait,omitzero" doc:"It runs after so long at the latest, counted from the first submission. Without it there is no bound."`
}

// CollectPolicy merges submissions into one job whose payload is the list of their payloads.
type CollectPolicy struct {
	Key  string        `json:"key,omitempty" doc:"Submissions of one type and queue with the same key are one job." maxLength:"256"`
	Max  int           `json:"max,omitempty" doc:"The job runs as soon as it has so many payloads." minimum:"2" maximum:"1000" default:"100"`
	Wait time.Duration `json:"wait" doc:"It runs after so long at the latest, counted from the first submission."`
}

// BatchResult is the response to a request that submits many jobs.
type BatchResult struct {
	Items    []BatchItem `json:"items" doc:"One for each job, in order."`
	Accepted int         `json:"accepted" doc:"How many were recorded, or found by their idempotency keys."`
	Refused  int         `json:"refused"`
}

// BatchItem is the outcome of one submission in a BatchResult.
type BatchItem struct {
	Index        int              `json:"index" doc:"The place in the request, counted from 0."`
	Status       int              `json:"status" doc:"The HTTP status that the job alone would have had." example:"201"`
	ID           job.ID           `json:"id,omitempty"`
	Existing     bool             `json:"existing,omitempty" doc:"No new job was made: this is one that was there, because the idempotency key was used before, or as joined says."`
	DedupOutcome job.DedupOutcome `json:"joined,omitempty" doc:"How the submission became a part of a job that was there." enum:"returned,replaced,debounced,collected"`
	Job          *job.Job         `json:"job,omitempty" doc:"The job, with Prefer: return=representation and unless the jobs are large."`
	Problem      *Problem         `json:"problem,omitempty" doc:"Why the job was refused."`
}

// SubmissionDryRun predicts what would happen to a submission.
type SubmissionDryRun struct {
	Outcome      string           `json:"outcome" doc:"It would begin at once; wait; be answered with a job that is there, and make none; fail at once, because a job that it depends on has failed; or be refused." enum:"starts,waits,joins,fails,refused"`
	Stuck        bool             `json:"stuck" doc:"Nothing would happen to the job until somebody acts, or an agent comes."`
	Reasons      []string         `json:"reasons" doc:"Why that is so, a sentence each."`
	Next         []string         `json:"next" doc:"What can be done, a sentence each; empty when there is nothing to do."`
	Agent        string           `json:"agent,omitempty" doc:"Who would get it."`
	Job          job.ID           `json:"job,omitempty" doc:"The job that is there."`
	DedupOutcome job.DedupOutcome `json:"joined,omitempty" doc:"How the submission would become a part of that; absent when its idempotency key was used before." enum:"returned,replaced,debounced,collected"`
	Problem      *Problem         `json:"problem,omitempty" doc:"What POST /v1/jobs would answer with instead of a job."`
	Submission   *job.Spec        `json:"submission,omitempty" doc:"What would be recorded but for the payload, with what the job's type adds to it."`
}
