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
	// doc is a sentence; tickDoc is another one for the template of a schedule, "" for the
	// same.
	doc, tickDoc string
	// least and most bound a number, the length of a text, how many entries a list has. A
	// duration may be zero when least is.
	least, most int64
	// def is what an absent field means, when that can be said in a word.
	def, example string
	required     bool
	// typed is the field in the defaults of a type; zero when a type can't have one.
	typed job.FieldSet
	// Once means that the field fixes a moment, or makes two jobs one: the template of a
	// schedule can't have it.
	Once bool
	// Flag is the flag that sets the field in client.Submission, Usage its help. One without
	// a flag says in NoFlag why.
	Flag, Usage, NoFlag string
	// at returns a pointer to where the value goes. Its Go type tells how the field is read
	// and documented, see read.
	at func(*submission) any
}

// SubmissionFields returns the table. It is not for writing.
func SubmissionFields() []SubmissionField { return submissionFields }

var submissionFields = []SubmissionField{
	{
		Name: "type", at: func(s *submission) any { return &s.spec.Type }, least: 1, most: job.MaxName, required: true, example: "email.send",
		doc: "Selects the handler.", NoFlag: "it is an argument",
	},
	{
		Name: "queue", at: func(s *submission) any { return &s.spec.Queue }, typed: job.FieldQueue, most: job.MaxName, def: job.DefaultQueue,
		doc:  "The queue; it comes into being with the first job in it.",
		Flag: "queue", Usage: "`queue` to wait in (default \"default\")",
	},
	{
		Name: "payload", at: func(s *submission) any { return &s.spec.Payload },
		doc:     "Any JSON value, up to 1 MiB and 64 levels deep. The handler gets it as it was sent.",
		tickDoc: "Any JSON value, the same for every tick. The handler is told the schedule and the planned time beside it.",
		Flag:    "payload", Usage: "the payload as `JSON`, @FILE, or - for stdin",
	},
	{
		Name: "payload_bytes", at: func(s *submission) any { return &s.spec.PayloadBytes },
		doc: "Raw bytes in base64, instead of payload.", NoFlag: "what is on a command line is text",
	},
	{
		Name: "priority", at: func(s *submission) any { return &s.spec.Priority }, typed: job.FieldPriority, most: job.MaxPriority, def: strconv.Itoa(job.DefaultPriority),
		doc:  "Higher first; in order of arrival within one priority.",
		Flag: "priority", Usage: "0 to 9, higher first (default 4)",
	},
	{
		Name: "run_at", at: func(s *submission) any { return &s.spec.RunAt }, Once: true,
		doc:  "When the job may first run.",
		Flag: "run-at", Usage: "run it only at this `time`",
	},
	{
		Name: "delay", at: func(s *submission) any { return &s.delay },
		doc:     "How long from now until the job may first run, instead of run_at.",
		tickDoc: "How long after its tick the job may first run.",
		Flag:    "delay", Usage: "run it only after this `duration`",
	},
	{
		Name: "max_attempts", at: func(s *submission) any { return &s.spec.MaxAttempts }, typed: job.FieldMaxAttempts, least: 1, most: job.MaxAttempts, def: strconv.Itoa(job.DefaultMaxAttempts),
		doc:  "How many executions may fail or time out. 1 means that the job runs at most once.",
		Flag: "max-attempts", Usage: "how often it may fail (default 5)",
	},
	{
		Name: "retry", at: func(s *submission) any { return &s.spec.Retry }, typed: job.FieldRetry,
		doc: "The delays between attempts.", NoFlag: "it has many parts",
	},
	{
		Name: "timeout", at: func(s *submission) any { return &s.spec.Timeout }, typed: job.FieldTimeout, least: 1,
		doc:  "Bounds one attempt; without it there is no limit.",
		Flag: "timeout", Usage: "`duration` that one attempt may take",
	},
	{
		Name: "lease", at: func(s *submission) any { return &s.spec.Lease }, typed: job.FieldLease, least: 1,
		doc:  "How long the agent may be silent before the attempt is lost; it lengthens that of the cluster, its setting lease, and never shortens it. At least 2s.",
		Flag: "lease", Usage: "`duration` that its agent may be silent",
	},
	{
		Name: "expires_in", at: func(s *submission) any { return &s.expiresIn }, least: 1,
		doc:     "The job ends as expired when it was not started within this time.",
		tickDoc: "The job ends as expired when it was not started within this time after its tick.",
		Flag:    "expires-in", Usage: "give up when it was not started within this `duration`",
	},
	{
		Name: "start_by", at: func(s *submission) any { return &s.spec.ExpiresAt }, Once: true,
		doc: "The job ends as expired when it was not started by then, instead of expires_in.", NoFlag: "--expires-in does it",
	},
	{
		Name: "tags", at: func(s *submission) any { return &s.spec.Tags }, typed: job.FieldTags, most: job.MaxTags,
		doc:  "Words to find the job by.",
		Flag: "tag", Usage: "`tags` to find it by",
	},
	{
		Name: "metadata", at: func(s *submission) any { return &s.spec.Metadata },
		doc:  "Up to 64 keys and values to find the job by; the handler gets them too.",
		Flag: "meta", Usage: "metadata, `key=value`; may be repeated",
	},
	{
		Name: "correlation_id", at: func(s *submission) any { return &s.spec.CorrelationID }, most: job.MaxKeyBytes,
		doc:  "Ties together what belongs together.",
		Flag: "correlation-id", Usage: "`id` of what it belongs to",
	},
	{
		Name: "traceparent", at: func(s *submission) any { return &s.spec.Traceparent }, most: 64,
		doc:     "W3C trace context; the header of this name is taken when the field is absent.",
		tickDoc: "W3C trace context.", NoFlag: "it is for programs",
	},
	{
		Name: "idempotency_key", at: func(s *submission) any { return &s.spec.IdempotencyKey }, most: job.MaxKeyBytes, Once: true,
		doc:  "The same key with the same body returns the first job for as long as that is kept; with a different body it is refused (422). May be sent as the header Idempotency-Key.",
		Flag: "key", Usage: "idempotency `key`: a second submission with it returns the first job",
	},
	{
		Name: "retention", at: func(s *submission) any { return &s.spec.Retention }, least: 1,
		doc:  "How long the job is kept after it ended.",
		Flag: "retention", Usage: "`duration` to keep it after its end",
	},
	{
		Name: "concurrency", at: func(s *submission) any { return &s.spec.Concurrency }, typed: job.FieldConcurrency, most: job.MaxLimitKeysPerJob,
		doc:  "Limits on how much runs at once of what names the same key.",
		Flag: "concurrency", Usage: "run no more than N at once that name the key, `KEY=N`; may be repeated",
	},
	{
		Name: "rate", at: func(s *submission) any { return &s.spec.Rate }, typed: job.FieldRate, most: job.MaxLimitKeysPerJob,
		doc:  "Limits on how much starts per time of what names the same key.",
		Flag: "rate", Usage: "start no more than N per time that name the key, `KEY=N/DURATION`; may be repeated",
	},
	{
		Name: "fairness_key", at: func(s *submission) any { return &s.spec.FairnessKey }, typed: job.FieldFairness, most: job.MaxLimitKey,
		doc:  "The tenant that the job is for. Tenants of a queue take turns, by their weights, however many jobs each has.",
		Flag: "fairness-key", Usage: "`tenant` whose turns it takes in its queue",
	},
	{
		Name: "fairness_key_from", at: func(s *submission) any { return &s.fairnessFrom }, typed: job.FieldFairness, most: job.MaxKeyFrom,
		doc: "An expression that fairness_key is computed from, as key_from is for the keys of limits.", example: `"tenant:" + payload.tenant`,
		NoFlag: "who types the payload can type the key",
	},
	{
		Name: "requires", at: func(s *submission) any { return &s.spec.Requires }, typed: job.FieldRequires, most: selector.MaxLength,
		doc:     "Which agents may have the job: a selector as for lists of agents.",
		example: "env=prod,gpu_utilization<50",
		Flag:    "requires", Usage: "only agents that fit may have it, as in `env=prod`,gpu_utilization<50",
	},
	{
		Name: "placement", at: func(s *submission) any { return &s.spec.Placement }, typed: job.FieldPlacement, most: job.MaxPlacement, def: string(job.LeastLoaded),
		doc:     "Which of the agents that may have the job gets it: least_loaded, round_robin, pack, lowest GAUGE, highest GAUGE, spread LABEL or sticky KEY.",
		example: "lowest gpu_utilization",
		Flag:    "placement", Usage: "which agent gets it: round_robin, pack, `lowest GAUGE`, highest GAUGE, spread LABEL, sticky KEY",
	},
	{
		Name: "unique", at: func(s *submission) any { return &s.spec.Unique },
		doc:     "Keeps the job from being there twice. true is enough for one with the same payload that has not ended.",
		tickDoc: "Keeps the job from being there twice: a tick is skipped while the same one is there, whoever has made it.",
		Flag:    "unique", Usage: "don't make it twice while one with the same `parts` has not ended",
	},
	{
		Name: "debounce", at: func(s *submission) any { return &s.spec.Debounce }, Once: true,
		doc:  "Delays the job until nothing has been submitted with its key for a while. The last submission is the one that runs.",
		Flag: "debounce", Usage: "run it when there was no other one for a while: `KEY,wait=10s`",
	},
	{
		Name: "collect", at: func(s *submission) any { return &s.spec.Collect }, Once: true,
		doc:  "Makes one job of many submissions, with the list of their payloads; everything else is that of the first.",
		Flag: "collect", Usage: "make one job of many submissions: `KEY,wait=30s`",
	},
	{
		Name: "depends_on", at: func(s *submission) any { return &s.spec.DependsOn }, Once: true,
		doc:  "Has the job wait for the end of others. A list of ids is enough.",
		Flag: "depends-on", Usage: "begin after the end of other jobs: their `IDS`",
	},
	{
		Name: "batch", at: func(s *submission) any { return &s.spec.Batch }, Once: true,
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
	twoStarts = submissionBits("run_at", "delay")
	twoEnds   = submissionBits("start_by", "expires_in")
)

func submissionBits(names ...string) (bits uint64) {
	for _, name := range names {
		bits |= 1 << slices.Index(submissionNames, name)
	}
	return bits
}

// read decodes a value into what at has returned, by its Go type.
func (f *SubmissionField) read(d *decoder, p path, value []byte, to any) {
	switch to := to.(type) {
	case *string:
		*to = d.text(p, value)
	case *int:
		*to = int(d.number(p, value, f.least, f.most))
	case *job.Duration:
		*to = d.duration(p, value, f.least == 0)
	case *job.Time:
		*to = d.moment(p, value)
	case *[]string:
		*to = d.texts(p, value, int(f.most))
	case *job.Labels:
		*to = d.labels(p, value)
	case *[]byte:
		*to = d.bytes(p, value)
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
		*to = job.ID(d.number(p, value, 1, 1<<62))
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
		if f := &submissionFields[i]; !template || !f.Once {
			fields = append(fields, f.documented(template))
		}
	}
	return reflect.StructOf(fields)
}

// documented is the field of a struct that huma makes the field's schema from.
func (f *SubmissionField) documented(template bool) reflect.StructField {
	typ := reflect.TypeOf(f.at(new(submission))).Elem()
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
	if f.most > 0 {
		put(most, strconv.FormatInt(f.most, 10))
		if f.least > 0 || typ.Kind() == reflect.Int {
			put(least, strconv.FormatInt(f.least, 10))
		}
	}
	if f.def != "" {
		put("default", f.def)
	}
	if f.example != "" {
		put("example", f.example)
	}
	return reflect.StructField{Name: strings.ToUpper(f.Name[:1]) + f.Name[1:], Type: typ, Tag: reflect.StructTag(tag.String())}
}

func (f *SubmissionField) documentation(template bool) string {
	if template && f.tickDoc != "" {
		return f.tickDoc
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
