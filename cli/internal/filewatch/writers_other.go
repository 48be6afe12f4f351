//go:build !linux

package filewatch

import (
	"log/slog"
	"time"
)

// writerTracker finds no writers on this platform, so only the settle time delays an event.
type writerTracker struct{}

func newWriterTracker(string, *slog.Logger) *writerTracker { return &writerTracker{} }

func (*writerTracker) run() {}

func (*writerTracker) close() {}

func (*writerTracker) watch(string) {}

func (*writerTracker) finishScan() {}

func (*writerTracker) hasUnseenWriter(string) bool { return false }

func (*writerTracker) writingSince(string) (since time.Time, isWriting bool) {
	return time.Time{}, false
}
