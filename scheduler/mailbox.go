package scheduler

import (
	"sync"

	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// mailbox is an unbounded FIFO queue with any number of producers and one consumer. Producers must
// limit its size themselves.
type mailbox[T any] struct {
	mu    sync.Mutex
	items []T
	// wakeup is signaled after each push.
	wakeup chan struct{}
}

func newMailbox[T any]() *mailbox[T] { return &mailbox[T]{wakeup: newWakeChannel()} }

func (m *mailbox[T]) push(items []T) {
	if len(items) == 0 {
		return
	}
	m.mu.Lock()
	m.items = append(m.items, items...)
	m.mu.Unlock()
	chanutil.Notify(m.wakeup)
}

// takeAll removes and returns all items. Pass in the cleared slice of the previous call, so that
// the mailbox can reuse its memory.
func (m *mailbox[T]) takeAll(spare []T) []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	taken := m.items
	m.items = spare[:0]
	return taken
}

// newWakeChannel returns a channel for chanutil.Notify.
func newWakeChannel() chan struct{} { return make(chan struct{}, 1) }
