package replaytest

import (
	"context"
	"sync"
)

// gates is a set of named gates, each of which blocks until it is first opened. It is safe for concurrent use.
type gates struct{ byName sync.Map }

type gate struct {
	once   sync.Once
	opened chan struct{}
}

func (gs *gates) get(name string) *gate {
	g, _ := gs.byName.LoadOrStore(name, &gate{opened: make(chan struct{})})
	return g.(*gate)
}

func (gs *gates) open(name string) {
	g := gs.get(name)
	g.once.Do(func() { close(g.opened) })
}

func (gs *gates) await(ctx context.Context, name string) {
	select {
	case <-gs.get(name).opened:
	case <-ctx.Done():
	}
}
