package link

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// Why a connection ends. Those that a peer causes are logged as warnings.
var (
	errMeshStopped       = errors.New("the node stops")
	errConnSuperseded    = errors.New("the node has connected again")
	errConnNotNeeded     = errors.New("the connection is not needed any more")
	errHeartbeatTimeout  = errors.New("nothing was heard of the node for too long")
	errPeerNotReading    = errors.New("the node does not read what it is sent")
	errProtocolViolation = errors.New("the node broke a rule of the link")
)

// unreachableError is the error of what has not left this node. cause is for the log; only
// what a *job.Error in it says is for clients.
func unreachableError(node string, cause error) error {
	e := job.Errorf(job.Unavailable, "node_unreachable", "node %s cannot be reached at the moment", node).
		WithHint("try again in a second")
	if reason, ok := errors.AsType[*job.Error](cause); ok {
		e.Message = fmt.Sprintf("node %s cannot be reached: %s", node, reason.Message)
	}
	if cause == nil {
		return e
	}
	return fmt.Errorf("%w: %w", e, cause)
}

// outcomeUnknownError is the error of a request that was sent and not answered.
func outcomeUnknownError(node string, cause error) error {
	e := *job.ErrOutcomeUnknown
	e.Message = fmt.Sprintf("the connection to node %s was lost while a request was under way; it may or may not have happened", node)
	return fmt.Errorf("%w: %w", &e, cause)
}

// brokenStreamError is the error of a stream that ended before its end.
func brokenStreamError(node string, cause error) error {
	e := job.Errorf(job.Unavailable, "link_broken", "the connection to node %s was lost", node).WithHint("try again in a second")
	return fmt.Errorf("%w: %w", e, cause)
}

func tooLargeError(size, limit int) error {
	return job.Errorf(job.TooLarge, "message_too_large", "a message between nodes would have %d bytes; the limit is %d", size, limit)
}

// toWireError prepares a handler's error for its way back. Errors that are none of job's
// go as internal ones; httpapi keeps their text from clients.
func toWireError(err error) *wireError {
	if err == nil {
		return nil
	}
	if e, ok := errors.AsType[*job.Error](err); ok {
		return &wireError{Kind: e.Kind, Code: e.Code, Message: e.Message, Hint: e.Hint}
	}
	return &wireError{Kind: job.Internal, Code: "internal", Message: err.Error()}
}

// toJobError is the reverse.
func (w *wireError) toJobError() error {
	if w == nil {
		return nil
	}
	e := &job.Error{Kind: w.Kind, Code: w.Code, Message: w.Message, Hint: w.Hint}
	if e.Kind > job.Unknown {
		e.Kind = job.Internal // of a later version
	}
	return e
}
