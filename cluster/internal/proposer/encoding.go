package proposer

import (
	"encoding/json"
	"errors"

	"github.com/tinylib/msgp/msgp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

// A forwarded request is a sequence of MessagePack byte strings, each holding one call as a
// command.Entry. The response is the leader's applied index, followed for each call by either true and
// a job.Error, or false and one command.Result per item. Each result with an error is followed by the
// parts of its hint, which the stored encoding of a result omits.

func encodeRequest(calls []*call, version string) (b []byte, err error) {
	var encoded []byte
	for _, c := range calls {
		e := command.Entry{WriterVersion: version, Items: c.items}
		encoded, err = e.Append(encoded[:0])
		if err != nil {
			return nil, err
		}
		b = msgp.AppendBytes(b, encoded)
	}
	return b, nil
}

var errMalformedForward = job.Errorf(job.Invalid, "malformed_forward", "cannot decode the forwarded calls")

// decodeCall decodes one call on a leader with the given program version. It rejects unknown fields,
// because the leader would drop them when it encodes the commands for the log.
func decodeCall(b []byte, version string) ([]command.Item, error) {
	e, err := command.Decode(b)
	if unknown, ok := errors.AsType[*command.UnknownKindError](err); ok {
		return nil, leaderOutdatedError("commands of kind %d, which were written by version %q", unknown.Kind, unknown.WriterVersion)
	} else if err != nil {
		return nil, errMalformedForward
	}
	if e.WriterVersion != version {
		if reencoded, err := e.Append(nil); err != nil || len(reencoded) < len(b) {
			return nil, leaderOutdatedError("all options of this request, which was forwarded by version %q", e.WriterVersion)
		}
	}
	ClearPrepared(e.Items)
	return e.Items, nil
}

func leaderOutdatedError(format string, args ...any) error {
	return job.Errorf(job.Unavailable, "leader_outdated", "the leader does not support "+format, args...).
		WithHint("upgrade all nodes to the same version")
}

// appendOutcome appends one call's part of the response.
func appendOutcome(b []byte, results []command.Result, failure error) (_ []byte, err error) {
	b = msgp.AppendBool(b, failure != nil)
	if failure != nil {
		e, ok := errors.AsType[*job.Error](failure)
		if !ok {
			e = job.Errorf(job.Internal, "internal", "%s", failure)
		}
		return (*jobcodec.Error)(e).MarshalMsg(b)
	}
	for i := 0; i < len(results) && err == nil; i++ {
		b, err = appendResult(b, &results[i])
	}
	return b, err
}

// decodeResponse stores the outcome of each call in it.
func decodeResponse(b []byte, calls []*call) error {
	applied, b, err := msgp.ReadUint64Bytes(b)
	for i := 0; i < len(calls) && err == nil; i++ {
		calls[i].leaderApplied = applied
		b, err = calls[i].decodeOutcome(b)
	}
	return err
}

func (c *call) decodeOutcome(b []byte) ([]byte, error) {
	failed, b, err := msgp.ReadBoolBytes(b)
	if failed {
		e := new(job.Error)
		c.err = e
		return (*jobcodec.Error)(e).UnmarshalMsg(b)
	}
	c.results = make([]command.Result, len(c.items))
	for i := 0; i < len(c.results) && err == nil; i++ {
		b, err = decodeResult(b, &c.results[i])
	}
	return b, err
}

func appendResult(b []byte, r *command.Result) ([]byte, error) {
	b, err := r.MarshalMsg(b)
	if err != nil || r.Err == nil {
		return b, err
	}
	parts, err := json.Marshal(r.Err.HintParts)
	return msgp.AppendBytes(b, parts), err
}

func decodeResult(b []byte, r *command.Result) ([]byte, error) {
	b, err := r.UnmarshalMsg(b)
	if err != nil || r.Err == nil {
		return b, err
	}
	parts, b, err := msgp.ReadBytesZC(b)
	if err != nil {
		return b, err
	}
	return b, json.Unmarshal(parts, &r.Err.HintParts)
}
