package httpapi

import (
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/command"
)

// expansionFactor is how many times its body limit a batch may measure with defaults applied.
const expansionFactor = 2

// emptySubmitSize is the fixed part of Submit.Msgsize. Most of it is omitted from the encoding.
var emptySubmitSize = new(command.Submit).Msgsize()

// expansion bounds the memory that a batch request takes while it is decoded. The body limit is
// not enough, because each item receives its own copy of stored defaults.
type expansion struct {
	w     *response
	noun  string // "jobs" or "runs"
	limit int64

	size  int64
	items int
}

func newExpansion(w *response, noun string, bodyLimit int64) *expansion {
	return &expansion{w: w, noun: noun, limit: expansionFactor * bodyLimit}
}

// addJob counts one job. Either c or rejection may be nil.
func (e *expansion) addJob(c *command.Submit, rejection error) error {
	size := 0
	if c != nil {
		size = c.Msgsize() - emptySubmitSize
	}
	return e.add(size, rejection)
}

// addRun counts one run. Either c or rejection may be nil.
func (e *expansion) addRun(c *command.StartRun, rejection error) error {
	size := 0
	if c != nil {
		size = c.Msgsize()
	}
	return e.add(size, rejection)
}

// add counts one item and charges it to the node's memory for request bodies. An error rejects
// the whole request. Rejections count too, because they can quote a stored schema.
func (e *expansion) add(size int, rejection error) error {
	if f, ok := errors.AsType[*fault](rejection); ok {
		size += len(f.public.Message)
		for _, field := range f.fields {
			size += len(field.Pointer) + len(field.Detail)
		}
	}
	e.items++
	if e.size += int64(size); e.size > e.limit {
		f := errTooLarge("", fmt.Sprintf("the first %d %s exceed the limit of %d MiB for one request, including their defaults and validation errors",
			e.items, e.noun, e.limit>>20))
		f.public = f.public.WithHint("nothing was created; send at most %d of these %s per request, or make the defaults smaller", max(1, e.items-1), e.noun)
		return f
	}
	if e.size > freeBody && !e.w.growBody(e.size) {
		return errNoMemory
	}
	return nil
}
