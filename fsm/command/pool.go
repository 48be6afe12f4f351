package command

import "sync"

// Most of what entries are full of are these commands, each with room for everything that can
// be said of a job. They live for one entry, and are used again for the next.
var (
	submitPool   = sync.Pool{New: func() any { return new(Submit) }}
	dispatchPool = sync.Pool{New: func() any { return new(Dispatch) }}
	finishPool   = sync.Pool{New: func() any { return new(Finish) }}
)

// newPooled returns an empty command of kind k, nil when this program does not know k.
func newPooled(k Kind) Command {
	var c any
	switch k {
	case KindSubmit:
		c = submitPool.Get()
	case KindDispatch:
		c = dispatchPool.Get()
	case KindFinish:
		c = finishPool.Get()
	default:
		return New(k)
	}
	own, _ := c.(Command)
	return own
}

// Release ends the use of an entry that Decode has returned, and of its commands. What they
// point to may be kept.
func (e *Entry) Release() {
	for i := range e.Items {
		switch c := e.Items[i].Command.(type) {
		case *Submit:
			*c = Submit{}
			submitPool.Put(c)
		case *Dispatch:
			*c = Dispatch{}
			dispatchPool.Put(c)
		case *Finish:
			*c = Finish{}
			finishPool.Put(c)
		}
	}
	e.Items = nil
}
