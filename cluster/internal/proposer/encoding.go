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
		entry := command.Entry{WriterVersion: version, Items: c.items}
		encoded, err = entry.Append(encoded[:0])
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
	entry, err := command.Decode(b)
	if unknown, ok := errors.AsType[*command.UnknownKindError](err); ok {
		return nil, leaderOutdatedError("commands of kind %d, which were written by version %q",
			unknown.Kind, unknown.WriterVersion)
	}
	if err != nil {
		return nil, errMalformedForward
	}

	// Decoding skips the fields that this version lacks, so a call that had any is shorter when encoded again.
	if entry.WriterVersion != version {
		reencoded, err := entry.Append(nil)
		hasUnknownFields := err != nil || len(reencoded) < len(b)
		if hasUnknownFields {
			return nil, leaderOutdatedError("all options of this request, which was forwarded by version %q", entry.WriterVersion)
		}
	}

	ClearPrepared(entry.Items)
	return entry.Items, nil
}

func leaderOutdatedError(format string, args ...any) error {
	return job.Errorf(job.Unavailable, "leader_outdated", "the leader does not support "+format, args...).
		WithHint("upgrade all nodes to the same version")
}

// appendOutcome appends one call's part of the response.
func appendOutcome(b []byte, results []command.Result, failure error) (_ []byte, err error) {
	b = msgp.AppendBool(b, failure != nil)
	if failure != nil {
		jobErr, ok := errors.AsType[*job.Error](failure)
		if !ok {
			jobErr = job.Errorf(job.Internal, "internal", "%s", failure)
		}
		return (*jobcodec.Error)(jobErr).MarshalMsg(b)
	}

	for i := range results {
		b, err = appendResult(b, &results[i])
		if err != nil {
			return b, err
		}
	}
	return b, nil
}

// decodeResponse stores the outcome of each call in it.
func decodeResponse(b []byte, calls []*call) error {
	applied, b, err := msgp.ReadUint64Bytes(b)
	if err != nil {
		return err
	}

	for _, c := range calls {
		c.leaderApplied = applied
		b, err = c.decodeOutcome(b)
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *call) decodeOutcome(b []byte) ([]byte, error) {
	failed, b, err := msgp.ReadBoolBytes(b)
	if err != nil {
		return b, err
	}
	if failed {
		jobErr := new(job.Error)
		c.err = jobErr
		return (*jobcodec.Error)(jobErr).UnmarshalMsg(b)
	}

	c.results = make([]command.Result, len(c.items))
	for i := range c.results {
		b, err = decodeResult(b, &c.results[i])
		if err != nil {
			return b, err
		}
	}
	return b, nil
}

func appendResult(b []byte, result *command.Result) ([]byte, error) {
	b, err := result.MarshalMsg(b)
	if err != nil || result.Err == nil {
		return b, err
	}

	parts, err := json.Marshal(result.Err.HintParts)
	return msgp.AppendBytes(b, parts), err
}

func decodeResult(b []byte, result *command.Result) ([]byte, error) {
	b, err := result.UnmarshalMsg(b)
	if err != nil || result.Err == nil {
		return b, err
	}

	parts, b, err := msgp.ReadBytesZC(b)
	if err != nil {
		return b, err
	}
	return b, json.Unmarshal(parts, &result.Err.HintParts)
}
