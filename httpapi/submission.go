package httpapi

import (
	"crypto/sha256"
	"fmt"

	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/command"
	"github.com/orrery-io/orrery/internal/expression"
	"github.com/orrery-io/orrery/job"
	"github.com/orrery-io/orrery/selector"
)

// RetryPolicy is what the OpenAPI document says of job.Retry.
type RetryPolicy struct {
	Backoff    string         `json:"backoff,omitempty" doc:"How the delay grows." enum:"exponential,linear,fixed,list" default:"exponential"`
	Initial    durationText   `json:"initial,omitzero" doc:"The first delay; 1s by default."`
	Max        durationText   `json:"max,omitzero" doc:"The longest delay; 10m by default."`
	Multiplier float64        `json:"multiplier,omitempty" doc:"Of exponential; 2 by default." minimum:"1" maximum:"100"`
	Delays     []durationText `json:"delays,omitzero" doc:"Of list: the delay before each attempt; the last one repeats." maxItems:"100"`
	NoJitter   bool           `json:"no_jitter,omitempty" doc:"Switches the jitter (±25 %) off."`
}

var retryNames = [...]string{"backoff", "initial", "max", "multiplier", "delays", "no_jitter"}

// submission is a decoded body, before the clock has been asked.
type submission struct {
	spec             job.Spec
	delay, expiresIn job.Duration
	// given are the fields that it has, as bits by their places in the table.
	given uint64
	// fairnessFrom is an expression for the fairness key.
	fairnessFrom string
	// defaults are those of its type, for the fields that it doesn't have; nil is none.
	defaults *job.Defaults
	// keys computes those that are given as expressions.
	keys *expression.Cache
	// selectors reads what it requires.
	selectors *selector.Cache
}

// unsaid are the fields that it leaves to its type.
func (s *submission) unsaid() job.Fields {
	var fields, said job.Fields
	for i := range submissionFields {
		if s.given&(1<<i) == 0 {
			fields |= submissionFields[i].typed
		} else {
			said |= submissionFields[i].typed
		}
	}
	return fields &^ said
}

// decodeSubmission reads one submission at p. What it returns shares no memory
// with raw. raw must have passed checkJSON.
func decodeSubmission(p path, raw []byte) (*submission, error) {
	s := new(submission)
	if err := s.decode(p, raw); err != nil {
		return nil, err
	}
	return s, nil
}

// decode is decodeSubmission into s, whatever was there.
func (s *submission) decode(p path, raw []byte) error {
	var d decoder
	*s = submission{}
	s.spec.Priority = job.DefaultPriority
	s.spec.MaxAttempts = job.DefaultMaxAttempts
	payload := 0
	parent := p.String()
	d.object(p, raw, submissionNames, func(n int, value []byte) {
		s.given |= 1 << n
		f := &submissionFields[n]
		switch to := f.at(s).(type) {
		case *job.JSON:
			if payload = len(value); payload <= job.MaxPayload {
				*to = append(job.JSON(nil), value...)
			}
		default:
			f.read(&d, path{parent, f.Name}, value, to)
		}
	})
	if n := max(payload, len(s.spec.PayloadBytes)); n > job.MaxPayload {
		return errTooLarge(path{parent, "payload"}.String(), fmt.Sprintf("is %d bytes; the limit is %d", n, job.MaxPayload))
	}
	if s.given&twoStarts == twoStarts {
		d.fail("invalid_value", path{parent, "delay"}, "can't stand beside run_at: give one of them, not both")
	}
	if s.given&twoEnds == twoEnds {
		d.fail("invalid_value", path{parent, "expires_in"}, "can't stand beside start_by: give one of them, not both")
	}
	return d.err()
}

func decodeRetry(d *decoder, p path, raw []byte) (r job.Retry) {
	parent := p.String()
	d.object(p, raw, retryNames[:], func(name int, value []byte) {
		at := path{parent, retryNames[name]}
		switch retryNames[name] {
		case "backoff":
			d.parse(at, value, &r.Backoff)
		case "initial":
			r.Initial = d.duration(at, value, false)
		case "max":
			r.Max = d.duration(at, value, false)
		case "multiplier":
			r.Multiplier = d.float(at, value)
		case "delays":
			d.list(at, value, "durations", job.MaxAttempts, func(p path, raw []byte) {
				r.Delays = append(r.Delays, d.duration(p, raw, true))
			})
		case "no_jitter":
			r.NoJitter = d.boolean(at, value)
		}
	})
	return r
}

// command makes the command, with now as the moment from which delays count. p
// is where the submission stood. When all that is wrong is that it comes too late, it
// returns the command and an error; see API.knew.
func (s *submission) command(p path, now job.Time) (*command.Submit, error) {
	c := &command.Submit{Spec: s.spec}
	c.Spec.Normalize()
	fairnessFrom := s.fairnessFrom
	if s.defaults != nil {
		unsaid := s.unsaid()
		s.defaults.Fill(&c.Spec, unsaid)
		if unsaid&job.FieldFairness != 0 {
			fairnessFrom = s.defaults.FairnessKeyFrom
		}
	}
	if s.spec.IdempotencyKey != "" {
		c.BodyHash = s.hash()
	}
	wrong := append(complete(&c.Spec), computeKeys(s.keys, &c.Spec, fairnessFrom)...)
	wrong = append(wrong, checkRequires(s.selectors, c.Spec.Requires)...)
	c.Delay, c.ExpiresIn = s.delay, s.expiresIn
	// About what will come of it; the leader's clock decides.
	spec := c.Spec
	spec.Count(now, s.delay, s.expiresIn)
	fields := append(spec.Check(), wrong...)
	if spec.ExpiresAt != 0 && spec.ExpiresAt <= now {
		fields = append(fields, job.FieldError{Pointer: "/start_by", Detail: "is in the past"})
	}
	if len(fields) == 0 {
		return c, nil
	}
	timeless := spec
	timeless.RunAt, timeless.ExpiresAt = 0, 0
	if len(timeless.Check())+len(wrong) > 0 {
		c = nil
	}
	return c, invalidFields("invalid_value", below(p, fields))
}

// below moves faults to where what they are about stands.
func below(p path, fields []job.FieldError) []job.FieldError {
	if parent := p.String(); parent != "" {
		for i := range fields {
			fields[i].Pointer = parent + fields[i].Pointer
		}
	}
	return fields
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
	if s.fairnessFrom != "" {
		fmt.Fprintf(h, "%q ", s.fairnessFrom)
	}
	_, _ = h.Write(b)
	return h.Sum(nil)
}
