package proposer

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/tinylib/msgp/msgp"
)

// A forwarded request starts with a MessagePack array that holds the number of items in each call.
// After the array comes one command.Entry that holds the items of all calls.
//
// The response starts with the leader's applied index, followed by an array with one element per
// call. Each element is either an error or an array of results.

var errMalformedForward = errors.New("forwarded calls: truncated or malformed")

// appendCalls encodes calls as a forwarded request and appends it to b.
func appendCalls(b []byte, calls []*proposeCall, version string) ([]byte, error) {
	e := command.Entry{WriterVersion: version}
	b = msgp.AppendArrayHeader(b, uint32(len(calls))) //nolint:gosec // bounded by maxForwardItems
	for _, c := range calls {
		b = msgp.AppendInt(b, len(c.items))
		e.Items = append(e.Items, c.items...)
	}
	return e.Append(b)
}

// unknownFieldsError reports that a node with a newer version forwarded commands with fields that
// this node does not know. The leader must reject such commands, because it re-encodes them for the
// log and would drop those fields.
type unknownFieldsError struct{ version string }

func (e *unknownFieldsError) Error() string {
	return fmt.Sprintf("forwarded calls: version %q wrote fields that this version does not support", e.version)
}

// DecodeCalls decodes a forwarded request. The version argument is the program version of the
// receiving node. The result does not share memory with b. Any error is a *job.Error that should be
// returned to the forwarding node.
func DecodeCalls(b []byte, version string) ([][]command.Item, error) {
	calls, err := decodeCalls(b, version)
	if err != nil {
		return nil, decodeFailureError(err)
	}
	return calls, nil
}

func decodeCalls(b []byte, version string) ([][]command.Item, error) {
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return nil, err
	}
	if int64(n) > int64(len(b)) {
		return nil, errMalformedForward
	}
	calls, sizes := make([][]command.Item, n), make([]int, n)
	for i := range sizes {
		if sizes[i], b, err = msgp.ReadIntBytes(b); err != nil {
			return nil, err
		}
	}
	e, err := command.Decode(b)
	if err != nil {
		return nil, err
	}
	if e.WriterVersion != version {
		reencoded, err := e.Append(nil)
		if err != nil {
			return nil, err
		}
		if len(reencoded) < len(b) {
			return nil, &unknownFieldsError{e.WriterVersion}
		}
	}
	rest := e.Items
	for i, size := range sizes {
		if size < 0 || size > len(rest) {
			return nil, errMalformedForward
		}
		calls[i], rest = rest[:size:size], rest[size:]
	}
	if len(rest) > 0 {
		return nil, errMalformedForward
	}
	return calls, nil
}

// CallResult is the outcome of one forwarded call: either its results or an error for the whole
// call.
type CallResult struct {
	Results []command.Result
	Err     *job.Error
}

// AppendCallResults encodes the response to a forwarded request.
func AppendCallResults(b []byte, applied uint64, callResults []CallResult) (_ []byte, err error) {
	b = msgp.AppendUint64(b, applied)
	b = msgp.AppendArrayHeader(b, uint32(len(callResults))) //nolint:gosec // as many as there were calls
	for _, r := range callResults {
		if r.Err != nil {
			b = msgp.AppendBool(b, false)
			if b, err = r.Err.MarshalMsg(b); err != nil {
				return nil, err
			}
			continue
		}
		b = msgp.AppendBool(b, true)
		b = msgp.AppendArrayHeader(b, uint32(len(r.Results))) //nolint:gosec // as many as there were items
		for i := range r.Results {
			if b, err = r.Results[i].MarshalMsg(b); err != nil {
				return nil, err
			}
		}
	}
	return b, nil
}

// decodeCallResults decodes the response to a request with the given number of calls.
func decodeCallResults(b []byte, calls int) (applied uint64, callResults []CallResult, err error) {
	if applied, b, err = msgp.ReadUint64Bytes(b); err != nil {
		return 0, nil, err
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return 0, nil, err
	}
	if int(n) != calls {
		return 0, nil, errMalformedForward
	}
	callResults = make([]CallResult, n)
	for i := range callResults {
		if b, err = callResults[i].decode(b); err != nil {
			return 0, nil, err
		}
	}
	if len(b) > 0 {
		return 0, nil, errMalformedForward
	}
	return applied, callResults, nil
}

func (r *CallResult) decode(b []byte) ([]byte, error) {
	ok, b, err := msgp.ReadBoolBytes(b)
	if err != nil {
		return nil, err
	}
	if !ok {
		r.Err = new(job.Error)
		return r.Err.UnmarshalMsg(b)
	}
	n, b, err := msgp.ReadArrayHeaderBytes(b)
	if err != nil {
		return nil, err
	}
	if int64(n) > int64(len(b)) {
		return nil, errMalformedForward
	}
	r.Results = make([]command.Result, n)
	for i := range r.Results {
		if b, err = r.Results[i].UnmarshalMsg(b); err != nil {
			return nil, err
		}
	}
	return b, nil
}
