package link

import (
	"encoding/json"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// Reasons for closing a connection.
var (
	errMeshStopped    = errors.New("the node is shutting down")
	errConnSuperseded = errors.New("the node has opened a newer connection")
	errConnNotNeeded  = errors.New("the connection is no longer needed")
)

// unreachableError returns the error for a request that was never sent. The error wraps cause, so
// that the cause appears in logs. If the cause is a *job.Error, its message is also shown to
// clients.
func unreachableError(node string, cause error) error {
	e := job.Errorf(job.Unavailable, "node_unreachable", "node %s is currently unreachable", node).
		WithHint("try again in a second")
	if reason, ok := errors.AsType[*job.Error](cause); ok {
		e.Message = fmt.Sprintf("node %s cannot be reached: %s", node, reason.Message)
	}
	return fmt.Errorf("%w: %w", e, cause)
}

// outcomeUnknownError returns the error for a request that was sent but got no response.
func outcomeUnknownError(node string, cause error) error {
	e := *job.ErrOutcomeUnknown
	e.Message = fmt.Sprintf("the connection to node %s was lost while a request was in flight; the request may or may not have taken effect",
		node)
	return fmt.Errorf("%w: %w", &e, cause)
}

// brokenStreamError returns the error for a stream that was interrupted by a lost connection.
func brokenStreamError(node string, cause error) error {
	e := job.Errorf(job.Unavailable, "link_broken", "the connection to node %s was lost", node).WithHint("try again in a second")
	return fmt.Errorf("%w: %w", e, cause)
}

// toWireError converts a handler's error to the form that is sent to the caller. Any error other
// than a *job.Error becomes an internal error. Its text is still sent to the calling node, but the
// httpapi package hides that text from clients.
func toWireError(err error) *wireError {
	if err == nil {
		return nil
	}
	if jobErr, ok := errors.AsType[*job.Error](err); ok {
		wire := &wireError{Kind: jobErr.Kind, Code: jobErr.Code, Message: jobErr.Message, Hint: jobErr.Hint}
		if len(jobErr.HintParts) > 0 {
			wire.HintParts, _ = json.Marshal(jobErr.HintParts) // strings always encode
		}
		return wire
	}
	return &wireError{Kind: job.Internal, Code: "internal", Message: err.Error()}
}

// toJobError is the inverse of toWireError.
func (w *wireError) toJobError() error {
	if w == nil {
		return nil
	}
	e := &job.Error{Kind: w.Kind, Code: w.Code, Message: w.Message, Hint: w.Hint}

	if err := json.Unmarshal(w.HintParts, &e.HintParts); err != nil {
		e.HintParts = nil // there are none, and Hint is complete without them
	}
	if e.Kind > job.Unknown {
		e.Kind = job.Internal // an unknown kind, sent by a node with a newer version
	}
	return e
}
