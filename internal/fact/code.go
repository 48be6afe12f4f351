package fact

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// Public error codes that the server itself reacts to.
const (
	CodeDispatchPaused   = "dispatch_paused"
	CodeRunStopping      = "run_stopping"
	CodeInvalidJoinToken = "invalid_join_token"
	CodeNeedsStep        = "retry_needs_step"
)

// Code is a kind of fact.
type Code struct {
	// Name identifies the code in stored data.
	Name string
	// Params names the arguments, in their stored order.
	Params []string

	// For a rejection, these are what clients match on. Several codes can share them.
	errorKind job.ErrorKind
	errorCode string
}

func define(name string, params ...string) *Code { return &Code{Name: name, Params: params} }

func (c *Code) rejects(kind job.ErrorKind, errorCode string) *Code {
	c.errorKind = kind
	c.errorCode = errorCode
	return c
}

// Reject returns an error whose message is the encoded fact. c must be declared as a rejection.
func (c *Code) Reject(args ...any) *job.Error {
	return &job.Error{Kind: c.errorKind, Code: c.errorCode, Message: c.Text(args...)}
}

// Wrap adds context to a rejection, which becomes the first argument and keeps its kind and error code.
func (c *Code) Wrap(cause *job.Error, args ...any) *job.Error {
	wrapped := *cause
	wrapped.Message = c.Text(append([]any{cause.Message}, args...)...)
	return &wrapped
}

// Optional returns v as an argument that is empty if v is the zero value.
func Optional[T comparable](v T) any {
	var zero T
	if v == zero {
		return ""
	}
	return v
}

// Names returns an argument that lists the first ten names and counts the rest.
func Names(names []string) string {
	const most = 10
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return MoreNames.Text(strings.Join(names[:most], ", "), len(names)-most)
}
