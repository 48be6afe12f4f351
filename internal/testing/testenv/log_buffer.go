package testenv

import (
	"strings"
	"sync"
)

// LogBuffer collects output in memory. It is safe for concurrent use, and the zero value is empty.
type LogBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

// Write implements io.Writer.
func (b *LogBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

// String returns everything that has been written.
func (b *LogBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}

// Count returns the number of times that s occurs in the output.
func (b *LogBuffer) Count(s string) int { return strings.Count(b.String(), s) }
