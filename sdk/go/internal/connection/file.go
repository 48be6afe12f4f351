package connection

import (
	"context"
	"os"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/shared/blocking"
)

const (
	// rereadInterval is how long the contents of a file are used without reading it again.
	rereadInterval = time.Second
	// readTimeout is short, because a request or a lease renewal is waiting.
	readTimeout = 500 * time.Millisecond
)

// watchedFile rereads a file that may be replaced. It is safe for concurrent use.
type watchedFile struct {
	path string
	// load reads the file and stores its contents if they are valid. Calls do not overlap.
	load   func() error
	guard  *blocking.Guard
	readAt atomic.Pointer[time.Time]
}

func newWatchedFile(path string, load func() error) *watchedFile {
	f := &watchedFile{path: path, load: load, guard: blocking.NewGuard(readTimeout)}
	f.readAt.Store(new(time.Now()))
	return f
}

func (f *watchedFile) rereadIfDue(ctx context.Context) {
	if f.path == "" {
		return
	}

	// Of several concurrent callers, only the one that updates readAt reads the file.
	last := f.readAt.Load()
	if time.Since(*last) >= rereadInterval && f.readAt.CompareAndSwap(last, new(time.Now())) {
		_ = f.reread(ctx) // the previous contents stay in use
	}
}

// reread skips a pipe or terminal, which can be read only once.
func (f *watchedFile) reread(ctx context.Context) error {
	if f.path == "" {
		return nil
	}
	_, err := blocking.CallWithTimeout(ctx, f.guard, func() (struct{}, error) {
		if info, err := os.Stat(f.path); err == nil && !info.Mode().IsRegular() {
			return struct{}{}, nil
		}
		return struct{}{}, f.load()
	})
	return err
}
