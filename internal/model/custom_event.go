package model

//go:generate go run ../cmd/msgpgen custom_event.go

//msgp:replace job.JSON with:[]byte

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// CustomEvent is an event that a client or an "emit" step adds to the event feed.
type CustomEvent struct {
	Type string `msg:"t"`
	// Subject optionally names the thing that the event is about, such as an order number.
	Subject string   `msg:"s,omitempty"`
	Data    job.JSON `msg:"d,omitempty"`
}

// Validate returns an error for each invalid field. It assumes that Data is empty or valid JSON.
func (e *CustomEvent) Validate() []job.FieldError {
	var errs fieldErrors
	if problem := job.ValidateCustomEventType(e.Type); problem != "" {
		errs.add("/type", "%q %s", textutil.Excerpt(e.Type), problem)
	}
	if problem := job.ValidateName(e.Subject); problem != "" && e.Subject != "" {
		errs.add("/subject", "%q %s", textutil.Excerpt(e.Subject), problem)
	}

	if len(e.Data) > job.MaxEventDataBytes {
		errs.add("/data", "is %d bytes long; the limit is %d; store large values elsewhere and send a reference",
			len(e.Data), job.MaxEventDataBytes)
	} else if depth := e.Data.Depth(); depth >= job.MaxJSONDepth { // the enclosing event adds one level
		errs.add("/data", "is nested %d levels deep; the limit is %d", depth, job.MaxJSONDepth-1)
	}
	return errs
}
