package submission

import (
	"crypto/sha256"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Submission is a decoded job submission. Defaults have not been applied to it, and its relative
// times have not been resolved; admission does both later.
type Submission struct {
	Spec             model.Spec
	delay, expiresIn job.Duration
	// presentFieldMask has bit i set if the submission includes submissionFields[i].
	presentFieldMask uint64
	// fairnessKeyFrom is an expression for the fairness key.
	fairnessKeyFrom string
	without         []string
}

// fieldsInheritedFromType returns the fields whose values should come from the job type's defaults.
// These are the fields that support such a default and that the submission omits.
func (s *Submission) fieldsInheritedFromType() model.FieldSet {
	var omitted, specified model.FieldSet
	for i := range submissionFields {
		if s.presentFieldMask&(1<<i) == 0 {
			omitted |= submissionFields[i].typeDefaultBit
		} else {
			specified |= submissionFields[i].typeDefaultBit
		}
	}

	// fairness_key and fairness_key_from share a bit, and either one overrides the default.
	return omitted &^ specified
}

// Decode decodes the submission in raw, whose location in the request body is p. The caller must
// have validated raw with rest.CheckJSON. The result shares no memory with raw.
func Decode(p rest.FieldPath, raw []byte) (*Submission, error) {
	s := new(Submission)
	if err := s.Decode(p, raw); err != nil {
		return nil, err
	}
	return s, nil
}

// Decode is like the package-level function Decode, but stores the result in s.
func (s *Submission) Decode(p rest.FieldPath, raw []byte) error {
	var d rest.Decoder
	*s = Submission{}
	s.Spec.Priority = job.DefaultPriority

	payloadBytes := 0
	parent := p.String()
	d.ForEachFieldIndex(p, raw, FieldNames, func(i int, value []byte) {
		s.presentFieldMask |= 1 << i
		field := &submissionFields[i]
		switch to := field.destinationIn(s).(type) {
		case *job.JSON:
			payloadBytes = len(value)
			if payloadBytes <= job.MaxPayloadBytes { // a larger payload is rejected below, so don't copy it
				*to = append(job.JSON(nil), value...)
			}
		default:
			field.decode(&d, rest.FieldAt(parent, field.Name), value, to)
		}
	})

	// An explicit retry policy gives a command job more attempts than it gets by default. A policy that only
	// repeats the defaults, such as {"backoff":"exponential"}, decodes to the zero value and would look omitted.
	// Fill in one of its default values, so that admission can tell the difference.
	if s.Spec.Type == model.CommandType && s.repeatsDefaultRetry() {
		s.Spec.Retry.Initial = job.DefaultRetry.Initial
	}

	if size := max(payloadBytes, len(s.Spec.PayloadBytes)); size > job.MaxPayloadBytes {
		return rest.PayloadTooLarge(rest.FieldAt(parent, "payload").String(), size)
	}
	if s.presentFieldMask&runAtAndDelayMask == runAtAndDelayMask {
		d.AddErrorf("invalid_value", rest.FieldAt(parent, "delay"), "cannot be combined with run_at; specify only one of them")
	}
	if s.presentFieldMask&expiresAtAndExpiresInMask == expiresAtAndExpiresInMask {
		d.AddErrorf("invalid_value", rest.FieldAt(parent, "expires_in"), "cannot be combined with expires_at; specify only one of them")
	}
	if len(s.without) > 0 || s.presentFieldMask&(delayMask|orderingMask) != 0 {
		s.normalizeWithout(&d, parent)
	}
	return d.Err()
}

// normalizeWithout validates the options that the job does not take from its task, and adds those that the
// submission sets to an empty value.
func (s *Submission) normalizeWithout(d *rest.Decoder, parent string) {
	var off model.OptionSet
	for _, name := range s.without {
		option := model.OptionNamed(name) & model.RemovableOptions
		if option == 0 {
			d.AddErrorf("invalid_value", rest.FieldAt(parent, "without"),
				"has %q; it can list only %s, so set any other option to the value that you want",
				textutil.Excerpt(name), strings.Join(model.RemovableOptions.Names(), ", "))
		}
		off |= option
	}

	if s.presentFieldMask&delayMask != 0 && s.delay == 0 {
		off |= model.OptionDelay
	}
	if s.presentFieldMask&orderingMask != 0 && !s.Spec.IsOrdered() {
		off |= model.OptionOrdering
	}
	s.without = off.Names()
}

// repeatsDefaultRetry reports whether the submission has a retry policy that decoded to the zero value.
func (s *Submission) repeatsDefaultRetry() bool {
	return s.Spec.Retry.IsZero() && s.fieldsInheritedFromType()&model.FieldRetry == 0
}

func retryFields(r *job.Retry) rest.Fields {
	return rest.Fields{
		rest.TextField("backoff", &r.Backoff),
		rest.DurationField("initial", &r.Initial),
		rest.DurationField("max", &r.Max),
		rest.ValueField("multiplier", &r.Multiplier, (*rest.Decoder).Float),
		rest.ArrayField("delays", "durations", job.MaxAttempts, func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
			r.Delays = append(r.Delays, d.Duration(p, raw, true))
		}),
		rest.BoolField("no_jitter", &r.NoJitter),
		rest.StringsField("on", &r.On, job.MaxErrorPatterns),
		rest.StringsField("except", &r.Except, job.MaxErrorPatterns),
	}
}

// Template converts the submission to the model.Template that admission expects.
func (s *Submission) Template() model.Template {
	return model.Template{
		Spec:            s.Spec,
		Delay:           s.delay,
		ExpiresIn:       s.expiresIn,
		FairnessKeyFrom: s.fairnessKeyFrom,
		Without:         s.without,
		OmittedFields:   s.fieldsInheritedFromType() &^ model.FieldResources,
	}
}

// IdempotencyHash returns a hash of the submission's content. The hash reveals whether an
// idempotency key is being reused for a different submission.
//
// The hash ignores white space and field order, even inside the payload. It excludes the
// idempotency key itself. It also excludes the values that can differ between retries: the trace
// context, the correlation ID, and the absolute times that are computed from delays.
func (s *Submission) IdempotencyHash() []byte {
	spec := s.Spec
	spec.IdempotencyKey = ""
	spec.Traceparent = ""
	spec.CorrelationID = ""
	spec.Batch = 0 // the batch ID is compared separately, so leave it out of the hash
	spec.Metadata = spec.ApplicationMetadata()
	model.NormalizeSpec(&spec)

	var inputBuf [2048]byte // avoids an allocation for a small submission
	spec.Payload = jsonscan.Canonical(spec.Payload)
	input := append(strconv.AppendInt(inputBuf[:0], int64(s.delay), 10), ' ')
	input = append(strconv.AppendInt(input, int64(s.expiresIn), 10), ' ')
	if s.fairnessKeyFrom != "" {
		input = append(strconv.AppendQuote(input, s.fairnessKeyFrom), ' ')
	}

	// Equal Specs have equal hashes. A Spec contains no maps, so its encoding is deterministic.
	input, err := spec.MarshalMsg(input)
	if err != nil {
		// Unreachable: encoding a Spec cannot fail. This placeholder never equals a real hash.
		return []byte{0}
	}
	sum := sha256.Sum256(input)
	return sum[:]
}
