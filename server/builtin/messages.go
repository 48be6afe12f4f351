package builtin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// maxMessageBytes limits a message from a handler. It leaves room for whitespace and other fields
// around the largest allowed result.
const maxMessageBytes = 4 * job.MaxPayloadBytes

// messageTailBytes is how much of the end of an oversized message is searched for its ID.
const messageTailBytes = 128

// jobMessage describes an attempt to a worker process or a push endpoint. A call has no Fence.
// Its ID is negative for a worker process, and absent for a push endpoint.
type jobMessage struct {
	ID          job.ID              `json:"id,omitempty"`
	Type        string              `json:"type"`
	Queue       string              `json:"queue,omitempty"`
	Attempt     int                 `json:"attempt"`
	MaxAttempts int                 `json:"max_attempts,omitempty"`
	Fence       job.Fence           `json:"fence,omitempty"`
	Bytes       []byte              `json:"payload_bytes,omitempty"`
	Checkpoint  job.JSON            `json:"checkpoint,omitempty"`
	Schedule    string              `json:"schedule,omitempty"`
	Tick        time.Time           `json:"tick,omitzero"`
	FailureOf   *job.FailedJob      `json:"failure_of,omitempty"`
	Timeout     job.Duration        `json:"timeout,omitempty"`
	Deadline    time.Time           `json:"deadline,omitzero"`
	Tags        []string            `json:"tags,omitempty"`
	Metadata    map[string]string   `json:"metadata,omitempty"`
	Resources   map[string][]string `json:"resources,omitempty"`
	Secrets     map[string]string   `json:"secrets,omitempty"`
	Traceparent string              `json:"traceparent,omitempty"`
}

// encodeJob returns the message {"job":{...}}. The deadline is that of ctx. The payload is copied
// verbatim, so it may contain newlines.
func encodeJob(ctx context.Context, j *agent.RawJob, id job.ID) ([]byte, error) {
	deadline, _ := ctx.Deadline()
	msg := jobMessage{
		ID:          id,
		Type:        j.Type,
		Queue:       j.Queue,
		Attempt:     j.Attempt,
		MaxAttempts: j.MaxAttempts,
		Fence:       j.Fence,
		Bytes:       j.PayloadBytes,
		Schedule:    j.Schedule,
		Tick:        j.Tick.UTC(),
		FailureOf:   j.FailureOf,
		Timeout:     job.DurationOf(j.Timeout),
		Deadline:    deadline.UTC().Truncate(time.Millisecond),
		Tags:        j.Tags,
		Metadata:    j.Metadata,
		Resources:   j.Resources,
		Secrets:     j.Secrets(),
		Traceparent: j.Traceparent,
	}
	if job.JSON(j.LastCheckpoint).Valid() { // an SDK handler may have saved arbitrary bytes
		msg.Checkpoint = j.LastCheckpoint
	}

	encoded, err := json.Marshal(map[string]jobMessage{"job": msg})
	if err != nil || len(j.Payload) == 0 {
		return encoded, err
	}

	// encoding/json would reformat the payload, so insert it before the two closing braces.
	unclosed := bytes.TrimSuffix(encoded, []byte("}}"))
	return slices.Concat(unclosed, []byte(`,"payload":`), j.Payload, []byte("}}")), nil
}

// encodeJobLine is like encodeJob, but removes the white space between tokens.
func encodeJobLine(ctx context.Context, j *agent.RawJob, id job.ID) ([]byte, error) {
	b, err := encodeJob(ctx, j, id)
	if err != nil {
		return nil, err
	}
	var line bytes.Buffer
	err = json.Compact(&line, b)
	return line.Bytes(), err
}

// message is a message from a worker process or a push endpoint. At least one field of the first
// group is set. JSON null is a value for Result, Part and Checkpoint, and leaves any other field unset.
type message struct {
	// unusable is why Result must be discarded, if it must.
	unusable wire.UnusableResult

	Types      []string        `json:"types"`
	Result     json.RawMessage `json:"result"`
	Error      *string         `json:"error"`
	Snooze     *retryDelay     `json:"snooze"`
	Log        *string         `json:"log"`
	Progress   *float64        `json:"progress"`
	Part       json.RawMessage `json:"part"`
	Checkpoint json.RawMessage `json:"checkpoint"`

	// ID and the optional Fence identify the attempt that a worker process reports on.
	ID    job.ID    `json:"id"`
	Fence job.Fence `json:"fence"`

	Level      string      `json:"level"`   // used with Log
	Message    string      `json:"message"` // used with Progress
	Kind       string      `json:"kind"`    // Kind and the fields below it are used with Error
	Permanent  bool        `json:"permanent"`
	RetryAfter *retryDelay `json:"retry_after"`
}

// delayFormats describes the JSON forms of a retryDelay in an error.
const delayFormats = `a number of seconds or a duration such as "5m"`

// retryDelay is a duration string or a number of seconds in JSON. It can also be a quoted number or an HTTP date,
// because handlers copy it from a Retry-After header.
type retryDelay job.Duration

// UnmarshalJSON implements json.Unmarshaler.
func (d *retryDelay) UnmarshalJSON(b []byte) error {
	text := bytes.Trim(b, `"`)
	var seconds float64
	if date, err := http.ParseTime(string(text)); err == nil {
		seconds = time.Until(date).Seconds()
	} else if json.Unmarshal(text, &seconds) != nil {
		return json.Unmarshal(b, (*job.Duration)(d))
	}
	if len(text) < len(b) {
		seconds = max(seconds, 0.001) // a header's value must not look like an unset field
	}
	*d = retryDelay(min(max(seconds, 0)*float64(job.Second), float64(job.MaxDuration)))
	return nil
}

// dropZeroSnooze unsets a snooze of zero unless it is the whole message. Many encoders write an unset number as 0,
// and such a snooze would repeat the job forever.
func (m *message) dropZeroSnooze() {
	if m.Snooze != nil && *m.Snooze == 0 && (m.Result != nil || m.Error != nil || m.Types != nil || m.isReport()) {
		m.Snooze = nil
	}
}

var (
	// nonFiniteNumber matches the words that lenient encoders, such as Python's, write for numbers that JSON lacks.
	nonFiniteNumber = regexp.MustCompile(`NaN|-?Infinity`)
	// resultPrefix matches a message up to the value of its result.
	resultPrefix = regexp.MustCompile(`^\{\s*("(id|fence)"\s*:\s*\d+\s*,\s*)*"result"\s*:`)
	// resultSuffix matches the fields that may follow the result.
	resultSuffix = regexp.MustCompile(`(,\s*"(id|fence)"\s*:\s*\d+\s*)+\}\s*$`)
)

// messageDecoder decodes one JSON object.
type messageDecoder func([]byte) (message, error)

// parseMessage is like decode, but accepts a success whose only defect is that its result is too large or
// is not valid JSON. The job's work is done in that case, so the message is returned with its result
// marked as unusable. Of an oversized message, data may hold only the start and the end.
func parseMessage(data []byte, decode messageDecoder) (message, error) {
	if len(data) > maxMessageBytes {
		// Replace the result with 0, so that the message's ID and fence can still be decoded.
		err := fmt.Errorf("it is too large; the limit for a result is %d bytes", job.MaxPayloadBytes)
		reason := fmt.Sprintf("the result is too large; the limit is %d bytes", job.MaxPayloadBytes)
		suffix := cmp.Or(string(resultSuffix.Find(data[len(data)-messageTailBytes:])), "}")
		withoutResult := slices.Concat(resultPrefix.Find(data), []byte("0"+suffix))
		return decode.asUnusableSuccess(withoutResult, reason, err)
	}

	msg, err := decode(data)
	if err != nil {
		repaired := nonFiniteNumber.ReplaceAll(bytes.ToValidUTF8(data, []byte("?")), []byte("0"))
		return decode.asUnusableSuccess(repaired,
			"the result contains NaN, Infinity, invalid UTF-8 or another value that JSON cannot represent", err)
	}
	return msg, nil
}

// asUnusableSuccess decodes a repaired copy of a message that failed with the error original. If the copy
// is a success, it returns that success with its result marked as unusable. Otherwise it returns original.
func (decode messageDecoder) asUnusableSuccess(repaired []byte, reason string, original error) (message, error) {
	m, err := decode(repaired)
	if err != nil || !m.isSuccess() || m.Part != nil {
		return message{}, original
	}
	return message{ID: m.ID, Fence: m.Fence, Result: m.Result, unusable: wire.UnusableResult(reason)}, nil
}

// decodeMessage parses one JSON object, which may follow a byte order mark. Field names are
// case-sensitive, and unknown fields are errors. An error never quotes a value, because nodes might
// not recognize a part of a secret.
func decodeMessage(b []byte) (message, error) {
	var m message
	b = textfile.Decode(b)
	if err := jsonv2.Unmarshal(b, &m, jsonv2.RejectUnknownMembers(true), jsontext.AllowInvalidUTF8(true)); err != nil {
		return message{}, describeJSONError(err)
	}
	m.dropZeroSnooze()
	if !m.isReport() && !m.isFinal() && m.Types == nil {
		return message{}, errors.New(`the object has no "result" or "error"`)
	}
	return m, m.validateUTF8()
}

func (m *message) validateUTF8() error {
	if !utf8.Valid(m.Result) || !utf8.Valid(m.Part) || !utf8.Valid(m.Checkpoint) {
		return errors.New("the value is not valid UTF-8")
	}
	return nil
}

// describeJSONError rewords a decoding error for someone who does not use Go.
func describeJSONError(err error) error {
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("invalid JSON at byte %d: %w", e.ByteOffset, e.Err)
	}

	semanticErr, ok := errors.AsType[*jsonv2.SemanticError](err)
	if !ok || semanticErr.JSONPointer == "" {
		return errors.New("the value is not a JSON object")
	}
	field := string(semanticErr.JSONPointer[1:])
	if errors.Is(err, jsonv2.ErrUnknownName) {
		return fmt.Errorf("unknown field %q", field)
	}

	want := map[string]string{
		"types":       "a list of strings",
		"progress":    "a number",
		"id":          "an integer",
		"fence":       "an integer",
		"permanent":   "true or false",
		"retry_after": delayFormats,
		"snooze":      delayFormats,
	}
	return fmt.Errorf("%q must be %s", field, cmp.Or(want[field], "a string"))
}

// isReport reports whether the message has something to record while the job runs.
func (m *message) isReport() bool {
	return m.Log != nil || m.Progress != nil || m.Part != nil || m.Checkpoint != nil
}

// reporter records the reports of one attempt.
type reporter struct {
	// outputErr is set once a part is lost. An attempt with incomplete output must not succeed, and must
	// not save a checkpoint beyond the gap.
	outputErr error
}

// record passes a message's reports to the job. It blocks until any checkpoint is stored.
func (r *reporter) record(ctx context.Context, j *agent.RawJob, m *message) {
	if m.Log != nil {
		j.LogLine(m.Level, *m.Log)
	}
	if m.Progress != nil {
		j.Progress(*m.Progress, m.Message)
	}
	if m.Part != nil && r.outputErr == nil {
		r.outputErr = j.Send(m.Part)
	}
	if m.Checkpoint != nil && r.outputErr == nil {
		if err := j.Checkpoint(ctx, m.Checkpoint); err != nil {
			j.SetWarning("a checkpoint was not saved: " + err.Error())
		}
	}
}

// isFinal reports whether the message ends the attempt.
func (m *message) isFinal() bool { return m.Result != nil || m.Error != nil || m.Snooze != nil }

// isSuccess reports whether the message completes the job. An error or a snooze overrides a result.
func (m *message) isSuccess() bool { return m.Result != nil && m.Error == nil && m.Snooze == nil }

// needsID reports whether the message would give a wrong answer if it reached another job.
func (m *message) needsID() bool {
	return m.isFinal() || m.Part != nil || m.Progress != nil || m.Checkpoint != nil
}

// matches reports whether the message may belong to the assignment. An absent ID or fence matches any.
func (m *message) matches(a *assignment) bool {
	return cmp.Or(m.ID, a.id) == a.id && cmp.Or(m.Fence, a.job.Fence) == a.job.Fence
}

// outcome converts a final message to the handler's return values. The error of a snooze is its reason.
func (m *message) outcome() (any, error) {
	if m.unusable != "" {
		return m.unusable, nil
	}
	if m.Error == nil && m.Snooze == nil {
		return job.JSON(m.Result), nil
	}

	failure := &agent.Error{Kind: m.Kind}
	if m.Error != nil {
		failure.Message = *m.Error
	}

	var err error = failure
	switch {
	case m.Snooze != nil:
		failure.Err = agent.Snooze(job.Duration(*m.Snooze).Duration())
	case m.RetryAfter != nil:
		err = agent.RetryAfter(err, job.Duration(*m.RetryAfter).Duration())
	}
	if m.Permanent {
		err = agent.Permanent(err)
	}
	return nil, err
}
