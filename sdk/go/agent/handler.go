package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/internal/declared"
	"github.com/orrery-io/orrery/sdk/go/task"
)

// HandlerFunc is a handler that executes one attempt of a job and receives the payload undecoded.
// [Middleware] wraps handlers of this type.
//
// The returned value becomes the job's result:
//
//   - A []byte is stored as raw bytes.
//   - A job.JSON or json.RawMessage is stored unchanged.
//   - A nil value means that there is no result.
//   - Any other value is encoded with encoding/json. Invalid UTF-8 and structs with only unexported
//     fields are errors.
//
// The agent rejects a value that is far too large or nested too deeply without encoding it. This
// check does not look inside a value that has its own MarshalJSON or MarshalText method.
//
// The context is cancelled when the handler should stop. Its [context.Cause] then matches
// [ErrCancelled], [ErrTimeout], [ErrLeaseLost], [ErrDropped] or [ErrStopped]. If a handler or a step's
// function has called the context's Done or Err method, even indirectly, and returns after such a stop, it counts as
// stopped whatever it returns. One that has never called them is done.
type HandlerFunc func(ctx context.Context, j *RawJob) (any, error)

// Handle registers fn as the handler for the jobs and calls of a task. Unless [Config.Queues] is set, the
// agent also serves the task's queue. For a job type that no Go program enqueues, t can be just its name.
// It can also be a pattern, such as "email.*" or "*"; see [job.LookupType].
// The agent calls fn concurrently, so fn must be safe for concurrent use.
//
// Before a job first runs, it takes the task's value for each option that neither its submission nor its job type
// has set. The cluster stores the task's options, so that also applies to the jobs that are submitted by name.
//
// The payload is decoded with encoding/json into the job's Args field, which has the type In. If
// there is no payload, Args is the zero value. If In is job.JSON or json.RawMessage, Args holds the
// undecoded JSON. If In is []byte, Args holds the binary payload or the undecoded JSON.
//
// A payload that cannot be decoded has the error kind "bad_payload", and
// the job is retried, because another version of the handler may accept it. That includes a payload
// with a field that In lacks, unless t is just a name or the struct has an UnmarshalJSON method.
//
// The job fails permanently if its payload has a duplicate key, or a key that differs from a json tag
// of In only in case. The handler therefore sees the same values that the job type's schema validated.
//
// The result is encoded as described at [HandlerFunc]. If the result exceeds 1 MiB or cannot be
// encoded, the job completes with a warning, and reading its result returns an error.
//
// Handle panics in these cases:
//
//   - The handler fn is nil.
//   - The type or queue is not a valid name, or the type already has a handler.
//   - The task sets Collect, whose jobs have a list of payloads instead of an In. Use [HandleCollected].
//   - Run or Close has been called.
func Handle[In, Out any, T task.Definition[In, Out] | string](a *Agent, t T, fn func(ctx context.Context, j *Job[In]) (Out, error)) {
	definition, isDefinition := any(t).(task.Definition[In, Out])
	if name, ok := any(t).(string); ok {
		definition.Type = name
	}
	if definition.Collect != nil {
		panic("agent: the task " + definition.Type + " sets Collect, so its handler receives a list; use HandleCollected")
	}

	decode := decodeTaskPayload[In]
	if !isDefinition {
		decode = func(j *RawJob, args *In) error { return decodePayload(j, args) }
	}
	handleDecoded(a, api.Submission(definition), decode, fn)
}

// HandleCollected is like [Handle], for a task that sets Collect. The job's Args field holds the collected payloads.
//
// Some jobs cannot be collected, such as a schedule's ticks. Args then holds their one payload, unless that payload
// is a JSON array, which is always decoded as the list.
//
// HandleCollected panics if the task does not set Collect, and otherwise in the same cases as Handle.
func HandleCollected[In, Out any](a *Agent, t task.Definition[In, Out], fn func(ctx context.Context, j *Job[[]In]) (Out, error)) {
	if t.Collect == nil {
		panic("agent: the task " + t.Type + " does not set Collect; use Handle")
	}

	handleDecoded(a, api.Submission(t), func(j *RawJob, args *[]In) error {
		if bytes.HasPrefix(bytes.TrimSpace(j.Payload), []byte("[")) {
			return decodeTaskPayload(j, args)
		}
		*args = make([]In, 1)
		return decodeTaskPayload(j, &(*args)[0])
	}, fn)
}

func handleDecoded[In, Out any](
	a *Agent, definition api.Submission, decode func(*RawJob, *In) error, fn func(context.Context, *Job[In]) (Out, error),
) {
	if fn == nil {
		panic("agent: the handler for job type " + definition.Type + " is nil")
	}

	a.registerHandler(definition, func(ctx context.Context, raw *RawJob) (any, error) {
		j := &Job[In]{RawJob: raw}
		if err := decode(raw, &j.Args); err != nil {
			return nil, err
		}

		// If middleware has changed the trace context, pass the new one on to the job's children.
		if raw.hasAttempt() && raw.Traceparent != raw.attempt.rawJob.Traceparent {
			ctx = context.WithValue(ctx, traceparentKey{}, raw.Traceparent)
		}
		return callWatched(newStopSignal(ctx), func(ctx context.Context) (Out, error) { return fn(ctx, j) })
	})
}

func (a *Agent) registerHandler(definition api.Submission, h HandlerFunc) {
	typ, queue := definition.Type, definition.Queue
	options, err := declared.Of(definition)
	if err != nil {
		panic(fmt.Sprintf("agent: the options of job type %s cannot be encoded: %v", typ, err))
	}
	if detail := job.ValidateTypePattern(typ); detail != "" {
		panic(fmt.Sprintf("agent: the job type %q %s", typ, detail))
	}
	if detail := job.ValidateName(queue); queue != "" && detail != "" {
		panic(fmt.Sprintf("agent: the queue %q of job type %s %s", queue, typ, detail))
	}

	a.setUp("Handle", func() {
		if _, ok := a.handlers[typ]; ok {
			panic("agent: job type " + typ + " already has a handler")
		}
		a.handlers[typ] = h
		a.declared[typ] = options
		if a.servesTaskQueues && queue != "" && !slices.Contains(a.cfg.Queues, queue) {
			a.cfg.Queues = append(a.cfg.Queues, queue)
		}
	})
}

// decodeTaskPayload is like decodePayload, and also rejects unknown fields.
func decodeTaskPayload[In any](j *RawJob, args *In) error {
	if err := decodePayload(j, args); err != nil {
		return err
	}
	return rejectUnknownFields(j.Payload, *args)
}

// decodePayload decodes the job's payload into args, which must be a pointer.
func decodePayload(j *RawJob, args any) error {
	switch p := args.(type) {
	case *[]byte:
		*p = j.PayloadBytes
		if *p == nil {
			*p = j.Payload
		}
		return nil
	case *job.JSON:
		*p = j.Payload
	case *json.RawMessage:
		*p = json.RawMessage(j.Payload)
	default:
		if len(j.Payload) > 0 {
			if err := jsonscan.RejectAmbiguousKeys(j.Payload, reflect.TypeOf(args)); err != nil {
				return Permanent(badPayload(err))
			}
			if err := jsonvalue.Decode(j.Payload, args); err != nil {
				return &wire.NotStartedError{Err: badPayload(describeJSONError(err))}
			}
			return nil
		}
	}

	if len(j.PayloadBytes) > 0 {
		return Permanent(badPayload(errors.New("is raw bytes, but the handler expects JSON")))
	}
	return nil
}

// rejectUnknownFields returns an error if decoding payload into args dropped a field. Otherwise, an old
// worker would complete a job while ignoring a new field such as "dry_run".
func rejectUnknownFields[In any](payload []byte, args In) error {
	if _, isRaw := any(args).([]byte); isRaw || len(payload) == 0 {
		return nil
	}
	unknown := decodeStrictly[In](payload)
	if unknown == nil {
		return nil
	}

	// A MarshalJSON method may add computed fields, which no version of the handler decodes. Detect such a
	// type by checking whether it can strictly decode its own output, and accept unknown fields if it cannot.
	if own, err := json.Marshal(&args); err == nil && decodeStrictly[In](own) != nil {
		return nil //nolint:nilerr // the type cannot decode its own output strictly
	}

	mismatch := fmt.Errorf("does not match %T: %w; deploy a worker whose payload type has this field", args, unknown)
	return &wire.NotStartedError{Err: badPayload(mismatch)}
}

func decodeStrictly[In any](text []byte) error {
	dec := jsonvalue.NewNumberDecoder(text)
	dec.DisallowUnknownFields()
	return dec.Decode(new(In))
}

func badPayload(err error) error {
	return &Error{Kind: "bad_payload", Message: "the payload " + err.Error(), Err: err}
}

// describeJSONError rewrites an encoding/json error so that the job's submitter can understand it
// without knowing Go types. The message starts with a verb, as in "has a JSON string where the
// handler expects …". The caller prepends a subject such as "the payload".
func describeJSONError(err error) error {
	typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err)
	if !ok {
		return fmt.Errorf("cannot be decoded for the handler: %w", err)
	}

	expected := jsonTypeName(typeErr.Type.Kind().String())
	if typeErr.Field == "" {
		return fmt.Errorf("has a JSON %s where the handler expects %s", typeErr.Value, expected)
	}
	return fmt.Errorf("has a JSON %s in %q where the handler expects %s", typeErr.Value, typeErr.Field, expected)
}

func jsonTypeName(kind string) string {
	switch kind {
	case "struct", "map":
		return "an object"
	case "slice", "array":
		return "an array"
	case "string":
		return "a string"
	case "bool":
		return "true or false"
	case "float32", "float64":
		return "a number"
	default:
		return "an integer within range"
	}
}

// encodeResult stores a handler's return value in result. It returns a permanent error if the value is
// too large or cannot be encoded.
func encodeResult(result *wire.Result, out any) (err error) {
	defer func() {
		if v := recover(); v != nil { // from a MarshalJSON method
			err = Permanent(&Error{Kind: "bad_result", Message: fmt.Sprint("the result cannot be encoded: panic: ", v)})
		}
	}()

	switch v := out.(type) {
	case nil:
		return nil
	case wire.UnusableResult:
		return errors.New(string(v))
	case []byte:
		result.ResultBytes = v
	case job.JSON:
		result.Result = slices.Clone(v) // if the handler reused its buffer, the JSON could become invalid after the check
	case json.RawMessage:
		result.Result = slices.Clone(job.JSON(v))
	default:
		text, err := jsonvalue.Encode(out)
		if err != nil {
			return Permanent(&Error{
				Kind:    "bad_result",
				Message: "the result cannot be encoded: " + err.Error(),
				Err:     err,
			})
		}
		result.Result = text
	}
	return removeInvalidResult(result)
}

// removeInvalidResult checks a result's value against the limits that nodes enforce. If the value is
// invalid, it removes the value and returns a permanent error.
func removeInvalidResult(result *wire.Result) error {
	if n := len(result.Result) + len(result.ResultBytes); n > job.MaxPayloadBytes {
		result.Result, result.ResultBytes = nil, nil
		return Permanent(&Error{
			Kind:    "result_too_large",
			Message: fmt.Sprintf("the result is %d bytes; the limit is %d", n, job.MaxPayloadBytes),
		})
	}
	if len(result.Result) == 0 {
		return nil
	}

	// Validate the result before sending it. Raw JSON from the handler may be malformed, and an
	// encoded value may be nested too deeply. The node would reject a frame with such a result, and
	// the agent would keep resending that frame.
	if !result.Result.Valid() {
		result.Result = nil
		return Permanent(&Error{Kind: "bad_result", Message: "the result is not valid JSON in UTF-8"})
	}
	if d := result.Result.Depth(); d > job.MaxJSONDepth {
		result.Result = nil
		return Permanent(&Error{
			Kind:    "bad_result",
			Message: fmt.Sprintf("the result is nested %d levels deep; the limit is %d", d, job.MaxJSONDepth),
		})
	}
	return nil
}
