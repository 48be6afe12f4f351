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

// decodeStrict reads a payload strictly into v, a pointer to a struct. An absent payload is an
// empty object.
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
		err = errors.New("more follows the object")
	}
	if e, ok := errors.AsType[*agent.Error](err); ok {
		return agent.Permanent(e) // of an object in it
	}
	if t, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if t.Field == "" {
			return badPayloadError("is a %s; it must be an object with the fields %s", t.Value, strings.Join(fields, ", "))
		}
		return badPayloadError("has a %s as %q, which does not fit", t.Value, t.Field)
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		if suggestion := textutil.ClosestMatch(strings.Trim(name, `"`), fields); suggestion != "" {
			name += " (did you mean " + strconv.Quote(suggestion) + "?)"
		}
		return badPayloadError("has the unknown field %s; the fields are %s", name, strings.Join(fields, ", "))
	}
	return badPayloadError("cannot be read: %s", strings.TrimPrefix(err.Error(), "json: "))
}

// jsonFieldNames are the names that JSON has for the fields of a struct.
func jsonFieldNames(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// decodePayload reads the payload of a job, which must be an object such as the example, into v.
func decodePayload(j *agent.Job[job.JSON], v any, example string) error {
	if len(j.PayloadBytes) > 0 {
		return badPayloadError("is raw bytes; it must be an object such as %s", example)
	}
	return decodeStrict(j.Args, v)
}

// newHandlerError is one of a kind, which another attempt may not have.
func newHandlerError(kind, format string, args ...any) error {
	return &agent.Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// notAllowedError is the failure of a job that asks for what the agent doesn't do.
func notAllowedError(format string, args ...any) error {
	return agent.Permanent(newHandlerError("not_allowed", format, args...))
}

// badPayloadError is the failure of a job that can never succeed.
func badPayloadError(format string, args ...any) error {
	return agent.Permanent(&agent.Error{Kind: "bad_payload", Message: "the payload " + fmt.Sprintf(format, args...)})
}
