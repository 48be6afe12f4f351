package query

import (
	"context"
	"hash/crc32"
)

// historyLimiter keeps history queries, which can take seconds, from occupying all read connections.
// Two run at a time, and never two from the same namespace.
type historyLimiter struct {
	all         chan struct{}
	byNamespace [64]chan struct{} // indexed by a hash of the name
}

func newHistoryLimiter() *historyLimiter {
	l := &historyLimiter{all: make(chan struct{}, 2)}
	for i := range l.byNamespace {
		l.byNamespace[i] = make(chan struct{}, 1)
	}
	return l
}

func (l *historyLimiter) acquire(ctx context.Context, namespace string) (release func(), err error) {
	own := l.byNamespace[crc32.ChecksumIEEE([]byte(namespace))%uint32(len(l.byNamespace))]
	select {
	case own <- struct{}{}:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	select {
	case l.all <- struct{}{}:
		return func() { <-l.all; <-own }, nil
	case <-ctx.Done():
		<-own
		return nil, context.Cause(ctx)
	}
}
