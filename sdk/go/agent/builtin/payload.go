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
	"github.com/orrery-io/orrery/internal/spelling"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// decode reads a payload strictly into v, a pointer to a struct. An absent payload is an
// empty object.
func decode(payload job.JSON, v any) error {
	if len(payload) == 0 {
		return nil
	}
	if err := jsonscan.CheckKeys(payload, reflect.TypeOf(v)); err != nil {
		return badPayload("%v", err)
	}
	fields := fieldsOf(reflect.TypeOf(v).Elem())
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
			return badPayload("is a %s; it must be an object with the fields %s", t.Value, strings.Join(fields, ", "))
		}
		return badPayload("has a %s as %q, which does not fit", t.Value, t.Field)
	}
	if name, ok := strings.CutPrefix(err.Error(), "json: unknown field "); ok {
		if near := spelling.Nearest(strings.Trim(name, `"`), fields); near != "" {
			name += " (did you mean " + strconv.Quote(near) + "?)"
		}
		return badPayload("has the unknown field %s; the fields are %s", name, strings.Join(fields, ", "))
	}
	return badPayload("cannot be read: %s", strings.TrimPrefix(err.Error(), "json: "))
}

// fieldsOf are the names that JSON has for the fields of a struct.
func fieldsOf(t reflect.Type) (names []string) {
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// object reads the payload of a job, which must be an object such as the example, into v.
func object(j *agent.Job[job.JSON], v any, example string) error {
	if len(j.PayloadBytes) > 0 {
		return badPayload("is raw bytes; it must be an object such as %s", example)
	}
	return decode(j.Args, v)
}

// failure is one of a kind, which another attempt may not have.
func failure(kind, format string, args ...any) error {
	return &agent.Error{Kind: kind, Message: fmt.Sprintf(format, args...)}
}

// notAllowed is the failure of a job that asks for what the agent doesn't do.
func notAllowed(format string, args ...any) error {
	return agent.Permanent(failure("not_allowed", format, args...))
}

// badPayload is the failure of a job that can never succeed.
func badPayload(format string, args ...any) error {
	return agent.Permanent(&agent.Error{Kind: "bad_payload", Message: "the payload " + fmt.Sprintf(format, args...)})
}
