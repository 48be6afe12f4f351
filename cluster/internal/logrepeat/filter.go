package logrepeat

import (
	"maps"
	"sync"
	"time"
)

// interval is the shortest time between two messages with the same key.
const interval = 30 * time.Second

// Filter suppresses repeated messages. The zero value is ready, and it is safe for concurrent use.
type Filter struct {
	mu       sync.Mutex
	loggedAt map[string]time.Time
}

// Allow reports whether to log the message with the given key now.
func (f *Filter) Allow(key string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.loggedAt[key]) < interval {
		return false
	}

	if f.loggedAt == nil {
		f.loggedAt = map[string]time.Time{}
	}
	maps.DeleteFunc(f.loggedAt, func(_ string, at time.Time) bool { return time.Since(at) >= interval })
	f.loggedAt[key] = time.Now()
	return true
}
