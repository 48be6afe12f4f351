package httpapi

import (
	"crypto/sha256"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

var retryFields = [...]string{"backoff", "initial", "max", "multiplier", "delays", "no_jitter"}

// submission is a decoded body, before the clock has been asked.
type submission struct {
	spec             job.Spec
	delay, expiresIn job.Duration
	// presentFields are the fields that it has, as bits by their places in the table.
	presentFields uint64
	// fairnessKeyFrom is an expression for the fairness key.
	fairnessKeyFrom string
}

// inheritedFields are the fields that it leaves to its type.
func (s *submission) inheritedFields() job.FieldSet {
	var fields, said job.FieldSet
	for i := range submissionFields {
		if s.presentFields&(1<<i) == 0 {
			fields |= submissionFields[i].typeDefault
		} else {
			said |= submissionFields[i].typeDefault
		}
	}
	return fields &^ said
}

// decodeSubmission reads one submission at p. What it returns shares no memory
// with raw. raw must have passed checkJSON.
func decodeSubmission(p fieldPath, raw []byte) (*submission, error) {
	s := new(submission)
	if err := s.decode(p, raw); err != nil {
		return nil, err
	}
	return s, nil
}

// decode is decodeSubmission into s, whatever was there.
func (s *submission) decode(p fieldPath, raw []byte) error {
	var d decoder
	*s = submission{}
	s.spec.Priority = job.DefaultPriority
	s.spec.MaxAttempts = job.DefaultMaxAttempts
	payload := 0
	parent := p.String()
	d.object(p, raw, submissionNames, func(n int, value []byte) {
		s.presentFields |= 1 << n
		f := &submissionFields[n]
		switch to := f.target(s).(type) {
		case *job.JSON:
			if payload = len(value); payload <= job.MaxPayload {
				*to = append(job.JSON(nil), value...)
			}
		default:
			f.decode(&d, fieldAt(parent, f.Name), value, to)
		}
	})
	if n := max(payload, len(s.spec.PayloadBytes)); n > job.MaxPayload {
		return errTooLarge(fieldAt(parent, "payload").String(), fmt.Sprintf("is %d bytes; the limit is %d", n, job.MaxPayload))
	}
	if s.presentFields&bothStartFields == bothStartFields {
		d.fail("invalid_value", fieldAt(parent, "delay"), "can't stand beside run_at: give one of them, not both")
	}
	if s.presentFields&bothExpiryFields == bothExpiryFields {
		d.fail("invalid_value", fieldAt(parent, "expires_in"), "can't stand beside start_by: give one of them, not both")
	}
	return d.err()
}

func decodeRetry(d *decoder, p fieldPath, raw []byte) (r job.Retry) {
	parent := p.String()
	d.object(p, raw, retryFields[:], func(name int, value []byte) {
		at := fieldAt(parent, retryFields[name])
		switch retryFields[name] {
		case "backoff":
			d.unmarshalText(at, value, &r.Backoff)
		case "initial":
			r.Initial = d.duration(at, value, false)
		case "max":
			r.Max = d.duration(at, value, false)
		case "multiplier":
			r.Multiplier = d.float(at, value)
		case "delays":
			d.array(at, value, "durations", job.MaxAttempts, func(p fieldPath, raw []byte) {
				r.Delays = append(r.Delays, d.duration(p, raw, true))
			})
		case "no_jitter":
			r.NoJitter = d.boolean(at, value)
		}
	})
	return r
}

// template returns the submission in the form that admission takes.
func (s *submission) template() job.Template {
	return job.Template{Spec: s.spec, Delay: s.delay, ExpiresIn: s.expiresIn, FairnessKeyFrom: s.fairnessKeyFrom, Omitted: s.inheritedFields()}
}

// hash tells two submissions apart. It is computed over what was asked for, not
// over its text: neither white space nor the order of fields matters, in the
// payload neither. The idempotency key and the trace, which may differ between two
// tries, are left out; so are the moments that a delay works out to.
func (s *submission) hash() []byte {
	spec := s.spec
	spec.IdempotencyKey, spec.Traceparent = "", ""
	spec.Batch = 0 // compared by itself
	spec.Normalize()
	spec.Payload = jsonscan.Canonical(spec.Payload)
	h := sha256.New()
	// Rows are encoded without maps, so equal Specs have equal encodings.
	b, err := spec.MarshalMsg(nil)
	if err != nil {
		// Nothing in a Spec can fail to encode; a hash of nothing matches nothing.
		return []byte{0}
	}
	fmt.Fprintf(h, "%d %d ", s.delay, s.expiresIn)
	if s.fairnessKeyFrom != "" {
		fmt.Fprintf(h, "%q ", s.fairnessKeyFrom)
	}
	_, _ = h.Write(b)
	return h.Sum(nil)
}
