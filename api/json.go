package api

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// encoding/json writes a time.Duration as a number of nanoseconds, but the API expects a string
// such as "1h30m". Each request type that contains durations therefore has a MarshalJSON method
// that uses the options below. The options also apply to structs nested in the request, such as
// RetryPolicy.
//
// Each method converts its receiver to a local type named plain, which has the same fields but no
// methods. Otherwise, the method would call itself forever.

// requestJSONOptions encode durations as strings and do not escape <, > and &. In other respects
// they behave like encoding/json.
var requestJSONOptions = jsonv2.JoinOptions(
	json.DefaultOptionsV1(), jsontext.EscapeForHTML(false), jsontext.EscapeForJS(false),
	jsonv2.WithMarshalers(jsonv2.JoinMarshalers(
		jsonv2.MarshalToFunc(func(enc *jsontext.Encoder, d *time.Duration) error {
			return enc.WriteToken(jsontext.String(job.DurationOf(*d).String()))
		}),
		jsonv2.MarshalFunc(encodeUserValue),
	)),
	jsonv2.WithUnmarshalers(jsonv2.JoinUnmarshalers(
		jsonv2.UnmarshalFromFunc(decodeDuration),
		jsonv2.UnmarshalFunc(decodeTime),
		jsonv2.UnmarshalFunc(decodeInt),
		jsonv2.UnmarshalFunc(decodeRawValue),
		jsonv2.UnmarshalFromFunc(decodeUniquePolicy),
		jsonv2.UnmarshalFromFunc(decodeDependsOn),
		jsonv2.UnmarshalFromFunc(decodeCatchUp),
		jsonv2.UnmarshalFromFunc(decodeScheduleExpressions),
	)),
)

// encodeUserValue encodes a payload with encoding/json. With the options above, a time.Duration or a
// json.Number in the payload would become a string.
func encodeUserValue(v *any) ([]byte, error) {
	switch raw := (*v).(type) { // avoid a second scan of encoded JSON
	case json.RawMessage:
		return raw.MarshalJSON()
	case job.JSON:
		return raw.MarshalJSON()
	}

	var buf bytes.Buffer
	enc := json.NewEncoder(&buf)
	enc.SetEscapeHTML(false)
	err := enc.Encode(*v)
	return buf.Bytes(), err
}

// decodeDuration decodes a duration string such as "1h30m". If the string is invalid, the error
// starts with the path of the field, such as "retry.max".
func decodeDuration(dec *jsontext.Decoder, d *time.Duration) error {
	data, err := dec.ReadValue()
	if err != nil {
		return err
	}

	var parsed job.Duration
	if err := json.Unmarshal(data, &parsed); err != nil {
		path := slices.Collect(dec.StackPointer().Tokens())
		return fmt.Errorf("%s: %w", strings.Join(path, "."), err)
	}
	*d = parsed.Duration()
	return nil
}

// decodeTime accepts the same forms as [job.ParseTime].
func decodeTime(data []byte, t *time.Time) error {
	var parsed job.Time
	err := json.Unmarshal(data, &parsed)
	*t = parsed.Time()
	return err
}

// decodeInt accepts an integer in any notation, such as 2.0 or 1e2, as the API does.
func decodeInt(data []byte, n *int) error {
	var number float64
	err := json.Unmarshal(data, &number)
	*n = int(number)
	if float64(*n) != number {
		return errors.New("not an integer")
	}
	return err
}

// decodeRawValue stores a user's JSON value in *v as a json.RawMessage. The usual decoding into
// float64 values and maps would lose digits and the order of keys.
//
// If *v already holds a non-nil pointer, decodeRawValue decodes into that pointer's target instead.
// This matches the behavior of encoding/json.
func decodeRawValue(data []byte, v *any) error {
	if target := reflect.ValueOf(*v); target.Kind() == reflect.Pointer && !target.IsNil() {
		return json.Unmarshal(data, *v)
	}
	*v = json.RawMessage(bytes.Clone(data))
	return nil
}

// decodeUniquePolicy decodes a UniquePolicy from a JSON object. It also accepts the JSON value true as
// shorthand for {}.
func decodeUniquePolicy(dec *jsontext.Decoder, p *UniquePolicy) error {
	type plain UniquePolicy
	if dec.PeekKind() == 't' {
		*p = UniquePolicy{}
		return dec.SkipValue()
	}
	return jsonv2.UnmarshalDecode(dec, (*plain)(p))
}

// decodeDependsOn decodes a job.DependsOn from either a JSON object or a list of job IDs.
func decodeDependsOn(dec *jsontext.Decoder, d *job.DependsOn) error {
	type plain job.DependsOn
	if dec.PeekKind() == '[' {
		return jsonv2.UnmarshalDecode(dec, &d.Jobs)
	}
	return jsonv2.UnmarshalDecode(dec, (*plain)(d))
}

// decodeCatchUp decodes a CatchUpConfig from either a JSON object or the name of a policy.
func decodeCatchUp(dec *jsontext.Decoder, c *CatchUpConfig) error {
	type plain CatchUpConfig
	if dec.PeekKind() == '"' {
		return jsonv2.UnmarshalDecode(dec, &c.Policy)
	}
	return jsonv2.UnmarshalDecode(dec, (*plain)(c))
}

// decodeScheduleExpressions decodes either a list of schedule expressions or a single expression string.
func decodeScheduleExpressions(dec *jsontext.Decoder, e *Expressions) error {
	if dec.PeekKind() == '"' {
		*e = Expressions{""}
		return jsonv2.UnmarshalDecode(dec, &(*e)[0])
	}
	return jsonv2.UnmarshalDecode(dec, (*[]string)(e))
}

// MarshalJSON implements json.Marshaler. It treats a Payload of type []byte as PayloadBytes.
func (s Submission) MarshalJSON() ([]byte, error) {
	type plain Submission
	if raw, ok := s.Payload.(json.RawMessage); ok && len(raw) == 0 {
		s.Payload = nil
	}
	if raw, ok := s.Payload.([]byte); ok && len(s.PayloadBytes) == 0 {
		s.Payload, s.PayloadBytes = nil, raw
	}
	return jsonv2.Marshal((*plain)(&s), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler. It stores the payload as a json.RawMessage, and accepts
// the short forms of unique and depends_on.
func (s *Submission) UnmarshalJSON(data []byte) error {
	type plain Submission
	return jsonv2.Unmarshal(data, (*plain)(s), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (d ScheduleDefinition) MarshalJSON() ([]byte, error) {
	type plain ScheduleDefinition
	return jsonv2.Marshal((*plain)(&d), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler.
func (d *ScheduleDefinition) UnmarshalJSON(data []byte) error {
	type plain ScheduleDefinition
	return jsonv2.Unmarshal(data, (*plain)(d), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (d TypeDefaults) MarshalJSON() ([]byte, error) {
	type plain TypeDefaults
	return jsonv2.Marshal((*plain)(&d), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler.
func (d *TypeDefaults) UnmarshalJSON(data []byte) error {
	type plain TypeDefaults
	return jsonv2.Unmarshal(data, (*plain)(d), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (r ErrorRule) MarshalJSON() ([]byte, error) {
	type plain ErrorRule
	return jsonv2.Marshal((*plain)(&r), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *ErrorRule) UnmarshalJSON(data []byte) error {
	type plain ErrorRule
	return jsonv2.Unmarshal(data, (*plain)(r), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (p RetentionPolicy) MarshalJSON() ([]byte, error) {
	type plain RetentionPolicy
	return jsonv2.Marshal((*plain)(&p), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *RetentionPolicy) UnmarshalJSON(data []byte) error {
	type plain RetentionPolicy
	return jsonv2.Unmarshal(data, (*plain)(p), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (p JobPatch) MarshalJSON() ([]byte, error) {
	type plain JobPatch
	if _, ok := p.Payload.([]byte); ok {
		return nil, errors.New("a new payload cannot be binary; for encoded JSON, use json.RawMessage")
	}
	return jsonv2.Marshal((*plain)(&p), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (r PauseRequest) MarshalJSON() ([]byte, error) {
	type plain PauseRequest
	return jsonv2.Marshal((*plain)(&r), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (r CordonRequest) MarshalJSON() ([]byte, error) {
	type plain CordonRequest
	return jsonv2.Marshal((*plain)(&r), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (r AgentStopRequest) MarshalJSON() ([]byte, error) {
	type plain AgentStopRequest
	return jsonv2.Marshal((*plain)(&r), requestJSONOptions)
}

// MarshalJSON implements json.Marshaler.
func (t ScheduleTemplate) MarshalJSON() ([]byte, error) { return Submission(t).MarshalJSON() }

// UnmarshalJSON implements json.Unmarshaler.
func (t *ScheduleTemplate) UnmarshalJSON(data []byte) error {
	return (*Submission)(t).UnmarshalJSON(data)
}

// MarshalJSON implements json.Marshaler. Without this method, the request would inherit MarshalJSON
// from the embedded ScheduleDefinition. The inherited method would omit Name, N and From.
func (r SchedulePreviewRequest) MarshalJSON() ([]byte, error) {
	type plain ScheduleDefinition
	return jsonv2.Marshal(&struct {
		plain
		Name string    `json:"name,omitempty"`
		N    int       `json:"n,omitempty"`
		From time.Time `json:"from,omitzero"`
	}{plain(r.ScheduleDefinition), r.Name, r.N, r.From}, requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler. It stores Payload as a json.RawMessage.
func (p *JobPatch) UnmarshalJSON(data []byte) error {
	type plain JobPatch
	return jsonv2.Unmarshal(data, (*plain)(p), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler. It stores Payload as a json.RawMessage.
func (r *DeadLetterRetryRequest) UnmarshalJSON(data []byte) error {
	type plain DeadLetterRetryRequest
	return jsonv2.Unmarshal(data, (*plain)(r), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler. It stores Input as a json.RawMessage.
func (r *RunRequest) UnmarshalJSON(data []byte) error {
	type plain RunRequest
	return jsonv2.Unmarshal(data, (*plain)(r), requestJSONOptions)
}

// UnmarshalJSON implements json.Unmarshaler. It stores Form as a json.RawMessage.
func (r *VoteRequest) UnmarshalJSON(data []byte) error {
	type plain VoteRequest
	return jsonv2.Unmarshal(data, (*plain)(r), requestJSONOptions)
}
