package command

import "sync"

// Most commands in the log are of these three kinds. They are pooled because their structs are
// large and are needed only while one entry is applied.
var (
	submitPool   = sync.Pool{New: func() any { return new(Submit) }}
	dispatchPool = sync.Pool{New: func() any { return new(Dispatch) }}
	finishPool   = sync.Pool{New: func() any { return new(FinishAttempt) }}
)

// newPooled is like New, but takes the most common commands from a pool.
func newPooled(k Kind) Command {
	var c any
	switch k {
	case KindSubmit:
		c = submitPool.Get()
	case KindDispatch:
		c = dispatchPool.Get()
	case KindFinishAttempt:
		c = finishPool.Get()
	default:
		return New(k)
	}
	pooled, _ := c.(Command)
	return pooled
}

// Release returns the commands of a decoded entry to their pools. The caller must not use the entry
// or its commands afterward. Only the command structs are reused, so slices and pointers copied
// from their fields remain valid.
func (e *Entry) Release() {
	for i := range e.Items {
		switch c := e.Items[i].Command.(type) {
		case *Submit:
			*c = Submit{}
			submitPool.Put(c)
		case *Dispatch:
			*c = Dispatch{}
			dispatchPool.Put(c)
		case *FinishAttempt:
			*c = FinishAttempt{}
			finishPool.Put(c)
		}
	}
	e.Items = nil
}
