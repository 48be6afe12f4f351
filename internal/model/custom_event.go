package model

//go:generate go run ../../internal/msgpgen custom_event.go

//msgp:replace job.JSON with:[]byte

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// CustomEvent is an event that a client or an "emit" step adds to the event feed.
type CustomEvent struct {
	Type string `msg:"t"`
	// Subject optionally names the thing that the event is about, such as an order number.
	Subject string   `msg:"s,omitempty"`
	Data    job.JSON `msg:"d,omitempty"`
}

// Validate returns an error for each invalid field. It assumes that Data is empty or valid JSON.
func (e *CustomEvent) Validate() (errs []job.FieldError) {
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, job.FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if problem := job.ValidateCustomEventType(e.Type); problem != "" {
		bad("/type", "%q %s", textutil.Excerpt(e.Type), problem)
	}
	if problem := job.ValidateName(e.Subject); problem != "" && e.Subject != "" {
		bad("/subject", "%q %s", textutil.Excerpt(e.Subject), problem)
	}
	if len(e.Data) > job.MaxEventDataBytes {
		bad("/data", "is %d bytes long; the limit is %d; store large values elsewhere and send a reference", len(e.Data), job.MaxEventDataBytes)
	} else if depth := e.Data.Depth(); depth >= job.MaxJSONDepth { // use >= because the enclosing event object adds one level of nesting
		bad("/data", "is nested %d levels deep; the limit is %d", depth, job.MaxJSONDepth-1)
	}
	return errs
}
