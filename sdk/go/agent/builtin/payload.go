package builtin

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// decodeStrict decodes payload into v, which must point to a struct. It rejects unknown and
// ambiguous keys, and treats an empty payload as an empty object.
func decodeStrict(payload job.JSON, v any) error {
	if len(payload) == 0 {
		return nil
	}
	if err := jsonscan.RejectAmbiguousKeys(payload, reflect.TypeOf(v)); err != nil {
		return badPayloadError("%v", err)
	}
	fields := jsonFieldNames(reflect.TypeOf(v).Elem())
	dec := json.NewDecoder(bytes.NewReader(payload))
	dec.DisallowUnknownFields()
	err := dec.Decode(v)
	if err == nil {
		if _, err = dec.Token(); errors.Is(err, io.EOF) {
			return nil
		}
		err = errors.New("unexpected data after the object")
	}
	if e, ok := errors.AsType[*agent.Error](err); ok {
		return agent.Permanent(e) // a field's UnmarshalJSON has already built a job error, so keep it
	}
	if t, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if t.Field == "" {
			return badPayloadError("is a JSON %s; it must be an object with the fields %s", t.Value, strings.Join(fields, ", "))
		}
		return badPayloadError("has a JSON %s in the field %q, which requires a different type", t.Value, t.Field)
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		if suggestion := textutil.ClosestMatch(strings.Trim(name, `"`), fields); suggestion != "" {
			name += " (did you mean " + strconv.Quote(suggestion) + "?)"
		}
		return badPayloadError("has the unknown field %s; valid fields: %s", name, strings.Join(fields, ", "))
	}
	return badPayloadError("is invalid: %s", strings.TrimPrefix(err.Error(), "json: "))
}

// jsonFieldNames returns the names in the json tags of a struct type.
func jsonFieldNames(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// decodePayload decodes the job's JSON payload into v. It returns an error if the payload is raw
// bytes. The error message includes the given example of a valid payload.
func decodePayload(j *agent.Job[job.JSON], v any, example string) error {
	if len(j.PayloadBytes) > 0 {
		return badPayloadError("is raw bytes; it must be an object such as %s", example)
	}
	return decodeStrict(j.Args, v)
}

// newHandlerError returns a retryable error of the given kind.
func newHandlerError(kind, format string, args ...any) error {
	return &agent.Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// notAllowedError returns a permanent error for a request that the agent's configuration forbids.
func notAllowedError(format string, args ...any) error {
	return agent.Permanent(newHandlerError("not_allowed", format, args...))
}

// badPayloadError returns a permanent error for an invalid payload. The message is prefixed with
// "the payload ".
func badPayloadError(format string, args ...any) error {
	return agent.Permanent(&agent.Error{Kind: "bad_payload", Message: badPayloadPrefix + fmt.Sprintf(format, args...)})
}

const badPayloadPrefix = "the payload "
