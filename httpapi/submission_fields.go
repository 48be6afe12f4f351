package httpapi

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/selector"
)

// SubmissionField is one field of a submission. POST /v1/jobs, batches, the templates of
// schedules and their patches, the OpenAPI document and the flags of the CLI are made from
// the table of them.
type SubmissionField struct {
	Name string
	// doc is a sentence; templateDoc is another one for the template of a schedule, "" for the
	// same.
	doc, templateDoc string
	// min and most bound a number, the length of a text, how many entries a list has. A
	// duration may be zero when least is.
	min, max int64
	// defaultValue is what an absent field means, when that can be said in a word.
	defaultValue, example string
	required              bool
	// typeDefault is the field in the defaults of a type; zero when a type can't have one.
	typeDefault job.FieldSet
	// NotInTemplate means that the field fixes a moment, or makes two jobs one: the template of a
	// schedule can't have it.
	NotInTemplate bool
	// Flag is the flag that sets the field in client.Submission, Usage its help. One without
	// a flag says in NoFlag why.
	Flag, Usage, NoFlag string
	// target returns a pointer to where the value goes. Its Go type tells how the field is read
	// and documented, see read.
	target func(*submission) any
}

// SubmissionFields returns the table. It is not for writing.
func SubmissionFields() []SubmissionField { return submissionFields }

var submissionFields = []SubmissionField{
	{
		Name: "type", target: func(s *submission) any { return &s.spec.Type }, min: 1, max: job.MaxName, required: true, example: "email.send",
		doc: "Selects the handler.", NoFlag: "it is an argument",
	},
	{
		Name: "queue", target: func(s *submission) any { return &s.spec.Queue }, typeDefault: job.FieldQueue, max: job.MaxName, defaultValue: job.DefaultQueue,
		doc:  "The queue; it comes into being with the first job in it.",
		Flag: "queue", Usage: "`queue` to wait in (default \"default\")",
	},
	{
		Name: "payload", target: func(s *submission) any { return &s.spec.Payload },
		doc:         "Any JSON value, up to 1 MiB and 64 levels deep. The handler gets it as it was sent.",
		templateDoc: "Any JSON value, the same for every tick. The handler is told the schedule and the planned time beside it.",
		Flag:        "payload", Usage: "the payload as `JSON`, @FILE, or - for stdin",
	},
	{
		Name: "payload_bytes", target: func(s *submission) any { return &s.spec.PayloadBytes },
		doc: "Raw bytes in base64, instead of payload.", NoFlag: "what is on a command line is text",
	},
	{
		Name: "priority", target: func(s *submission) any { return &s.spec.Priority }, typeDefault: job.FieldPriority, max: job.MaxPriority, defaultValue: strconv.Itoa(job.DefaultPriority),
		doc:  "Higher first; in order of arrival within one priority.",
		Flag: "priority", Usage: "0 to 9, higher first (default 4)",
	},
	{
		Name: "run_at", target: func(s *submission) any { return &s.spec.RunAt }, NotInTemplate: true,
		doc:  "When the job may first run.",
		Flag: "run-at", Usage: "run it only at this `time`",
	},
	{
		Name: "delay", target: func(s *submission) any { return &s.delay },
		doc:         "How long from now until the job may first run, instead of run_at.",
		templateDoc: "How long after its tick the job may first run.",
		Flag:        "delay", Usage: "run it only after this `duration`",
	},
	{
		Name: "max_attempts", target: func(s *submission) any { return &s.spec.MaxAttempts }, typeDefault: job.FieldMaxAttempts, min: 1, max: job.MaxAttempts, defaultValue: strconv.Itoa(job.DefaultMaxAttempts),
		doc:  "How many executions may fail or time out. 1 means that the job runs at most once.",
		Flag: "max-attempts", Usage: "how often it may fail (default 5)",
	},
	{
		Name: "retry", target: func(s *submission) any { return &s.spec.Retry }, typeDefault: job.FieldRetry,
		doc: "The delays between attempts.", NoFlag: "it has many parts",
	},
	{
		Name: "timeout", target: func(s *submission) any { return &s.spec.Timeout }, typeDefault: job.FieldTimeout, min: 1,
		doc:  "Bounds one attempt; without it there is no limit.",
		Flag: "timeout", Usage: "`duration` that one attempt may take",
	},
	{
		Name: "lease", target: func(s *submission) any { return &s.spec.Lease }, typeDefault: job.FieldLease, min: 1,
		doc:  "How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.",
		Flag: "lease", Usage: "`duration` that its agent may be silent",
	},
	{
		Name: "expires_in", target: func(s *submission) any { return &s.expiresIn }, min: 1,
		doc:         "The job ends as expired when it was not started within this time.",
		templateDoc: "The job ends as expired when it was not started within this time after its tick.",
		Flag:        "expires-in", Usage: "give up when it was not started within this `duration`",
	},
	{
		Name: "start_by", target: func(s *submission) any { return &s.spec.ExpiresAt }, NotInTemplate: true,
		doc: "The job ends as expired when it was not started by then, instead of expires_in.", NoFlag: "--expires-in does it",
	},
	{
		Name: "tags", target: func(s *submission) any { return &s.spec.Tags }, typeDefault: job.FieldTags, max: job.MaxTags,
		doc:  "Words to find the job by.",
		Flag: "tag", Usage: "`tags` to find it by",
	},
	{
		Name: "metadata", target: func(s *submission) any { return &s.spec.Metadata },
		doc:  "Up to 64 keys and values to find the job by; the handler gets them too.",
		Flag: "meta", Usage: "metadata, `key=value`; may be repeated",
	},
	{
		Name: "correlation_id", target: func(s *submission) any { return &s.spec.CorrelationID }, max: job.MaxKeyBytes,
		doc:  "Ties together what belongs together.",
		Flag: "correlation-id", Usage: "`id` of what it belongs to",
	},
	{
		Name: "traceparent", target: func(s *submission) any { return &s.spec.Traceparent }, max: 64,
		doc:         "W3C trace context; the header of this name is taken when the field is absent.",
		templateDoc: "W3C trace context.", NoFlag: "it is for programs",
	},
	{
		Name: "idempotency_key", target: func(s *submission) any { return &s.spec.IdempotencyKey }, max: job.MaxKeyBytes, NotInTemplate: true,
		doc:  "The same key with the same body returns the first job for as long as that is kept; with a different body it is refused (422). May be sent as the header Idempotency-Key.",
		Flag: "key", Usage: "idempotency `key`: a second submission with it returns the first job",
	},
	{
		Name: "retention", target: func(s *submission) any { return &s.spec.Retention }, min: 1,
		doc:  "How long the job is kept after it ended.",
		Flag: "retention", Usage: "`duration` to keep it after its end",
	},
	{
		Name: "concurrency", target: func(s *submission) any { return &s.spec.Concurrency }, typeDefault: job.FieldConcurrency, max: job.MaxLimitKeysPerJob,
		doc:  "Limits on how much runs at once of what names the same key.",
		Flag: "concurrency", Usage: "run no more than N at once that name the key, `KEY=N`; may be repeated",
	},
	{
		Name: "rate", target: func(s *submission) any { return &s.spec.Rate }, typeDefault: job.FieldRate, max: job.MaxLimitKeysPerJob,
		doc:  "Limits on how much starts per time of what names the same key.",
		Flag: "rate", Usage: "start no more than N per time that name the key, `KEY=N/DURATION`; may be repeated",
	},
	{
		Name: "fairness_key", target: func(s *submission) any { return &s.spec.FairnessKey }, typeDefault: job.FieldFairness, max: job.MaxLimitKey,
		doc:  "The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has.",
		Flag: "fairness-key", Usage: "`tenant` whose turns it takes in its queue",
	},
	{
		Name: "fairness_key_from", target: func(s *submission) any { return &s.fairnessKeyFrom }, typeDefault: job.FieldFairness, max: job.MaxKeyFrom,
		doc: "An expression that fairness_key is computed from, as key_from is for the keys of limits.", example: `"tenant:" + payload.tenant`,
		NoFlag: "who types the payload can type the key",
	},
	{
		Name: "requires", target: func(s *submission) any { return &s.spec.Requires }, typeDefault: job.FieldRequires, max: selector.MaxLength,
		doc:     "Which agents may have the job: a selector as for lists of agents.",
		example: "env=prod,gpu_utilization<50",
		Flag:    "requires", Usage: "only agents that fit may have it, as in `env=prod`,gpu_utilization<50",
	},
	{
		Name: "placement", target: func(s *submission) any { return &s.spec.Placement }, typeDefault: job.FieldPlacement, max: job.MaxPlacement, defaultValue: string(job.LeastLoaded),
		doc:     "Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY.",
		example: "lowest gpu_utilization",
		Flag:    "placement", Usage: "which agent gets it: round_robin, pack, `lowest GAUGE`, highest GAUGE, spread LABEL, sticky KEY",
	},
	{
		Name: "unique", target: func(s *submission) any { return &s.spec.Unique },
		doc:         "Keeps the job from being there twice. true is enough for one with the same payload that has not ended.",
		templateDoc: "Keeps the job from being there twice: a tick is skipped while the same one is there, whoever has made it.",
		Flag:        "unique", Usage: "don't make it twice while one with the same `parts` has not ended",
	},
	{
		Name: "debounce", target: func(s *submission) any { return &s.spec.Debounce }, NotInTemplate: true,
		doc:  "Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs.",
		Flag: "debounce", Usage: "run it when there was no other one for a while: `KEY,wait=10s`",
	},
	{
		Name: "collect", target: func(s *submission) any { return &s.spec.Collect }, NotInTemplate: true,
		doc:  "Makes one job of many submissions, with the list of their payloads; everything else is that of the first.",
		Flag: "collect", Usage: "make one job of many submissions: `KEY,wait=30s`",
	},
	{
		Name: "depends_on", target: func(s *submission) any { return &s.spec.DependsOn }, NotInTemplate: true,
		doc:  "Has the job wait for the end of others. A list of ids is enough.",
		Flag: "depends-on", Usage: "begin after the end of other jobs: their `IDS`",
	},
	{
		Name: "batch", target: func(s *submission) any { return &s.spec.Batch }, NotInTemplate: true,
		doc:  "The batch that counts the job, which must be open.",
		Flag: "batch", Usage: "`id` of the open batch that it belongs to",
	},
}

// submissionNames are the names of the fields, by their places in the table.
var submissionNames = func() (names []string) {
	for i := range submissionFields {
		names = append(names, submissionFields[i].Name)
	}
	return names
}()

// Fields of which only one can be given, as bits by their places in the table.
var (
	bothStartFields  = submissionBits("run_at", "delay")
	bothExpiryFields = submissionBits("start_by", "expires_in")
)

func submissionBits(names ...string) (bits uint64) {
	for _, name := range names {
		bits |= 1 << slices.Index(submissionNames, name)
	}
	return bits
}

// decode decodes a value into what at has returned, by its Go type.
func (f *SubmissionField) decode(d *decoder, p fieldPath, value []byte, to any) {
	switch to := to.(type) {
	case *string:
		*to = d.string(p, value)
	case *int:
		*to = int(d.integer(p, value, f.min, f.max))
	case *job.Duration:
		*to = d.duration(p, value, f.min == 0)
	case *job.Time:
		*to = d.timestamp(p, value)
	case *[]string:
		*to = d.strings(p, value, int(f.max))
	case *job.Labels:
		*to = d.labels(p, value)
	case *[]byte:
		*to = d.base64(p, value)
	case *[]job.Concurrency:
		*to = decodeConcurrency(d, p, value)
	case *[]job.Rate:
		*to = decodeRates(d, p, value)
	case *job.Retry:
		*to = decodeRetry(d, p, value)
	case **job.Unique:
		*to = decodeUnique(d, p, value)
	case **job.Debounce:
		*to = decodeDebounce(d, p, value)
	case **job.Collect:
		*to = decodeCollect(d, p, value)
	case **job.DependsOn:
		*to = decodeDependsOn(d, p, value)
	case *job.ID:
		*to = job.ID(d.integer(p, value, 1, 1<<62))
	default:
		panic("nothing reads " + f.Name) // a test reads every field
	}
}

// Submission stands in the table of routes for the body of POST /v1/jobs, and
// ScheduleTemplate for the job of each tick: see submissionStruct.
type (
	Submission       struct{}
	ScheduleTemplate struct{}
)

// submissionStruct is the type that huma documents for them: a struct whose tags say what
// the table does.
func submissionStruct(template bool) reflect.Type {
	var fields []reflect.StructField
	for i := range submissionFields {
		if f := &submissionFields[i]; !template || !f.NotInTemplate {
			fields = append(fields, f.structField(template))
		}
	}
	return reflect.StructOf(fields)
}

// structField is the field of a struct that huma makes the field's schema from.
func (f *SubmissionField) structField(template bool) reflect.StructField {
	typ := reflect.TypeOf(f.target(new(submission))).Elem()
	var tag strings.Builder
	put := func(key, value string) { fmt.Fprintf(&tag, "%s:%q ", key, value) }
	if f.required {
		put("json", f.Name)
	} else {
		put("json", f.Name+",omitempty")
	}
	put("doc", f.documentation(template))
	least, most := "minimum", "maximum"
	if typ.Kind() == reflect.String {
		least, most = "minLength", "maxLength"
	} else if typ.Kind() == reflect.Slice {
		least, most = "minItems", "maxItems"
	}
	if f.max > 0 {
		put(most, strconv.FormatInt(f.max, 10))
		if f.min > 0 || typ.Kind() == reflect.Int {
			put(least, strconv.FormatInt(f.min, 10))
		}
	}
	if f.defaultValue != "" {
		put("default", f.defaultValue)
	}
	if f.example != "" {
		put("example", f.example)
	}
	return reflect.StructField{Name: strings.ToUpper(f.Name[:1]) + f.Name[1:], Type: typ, Tag: reflect.StructTag(tag.String())}
}

func (f *SubmissionField) documentation(template bool) string {
	if template && f.templateDoc != "" {
		return f.templateDoc
	}
	return f.doc
}

// submissionDocs documents the fields of an answer that were given in a submission, or in
// a template, and its own.
func submissionDocs(template bool, own map[string]string) map[string]string {
	docs := map[string]string{}
	for i := range submissionFields {
		f := &submissionFields[i]
		docs[f.Name] = f.documentation(template)
	}
	maps.Copy(docs, own)
	return docs
}
