package disk

import (
	"context"
	"fmt"
	"time"
)

// CopySpaceError reports that there is not enough disk space for a temporary copy of the database. All
// sizes are in bytes.
type CopySpaceError struct {
	Dir string
	// FreeBytes is the free space. WriteBytes is the amount that was about to be written.
	// MinFreeBytes is the space that must remain free.
	FreeBytes, WriteBytes, MinFreeBytes int64
}

func (e *CopySpaceError) Error() string {
	return fmt.Sprintf("not enough disk space for a copy of the database: %s has %d MiB free and needs %d MiB, including %d MiB that must stay free for the Raft log; add disk space",
		e.Dir, e.FreeBytes>>20, CeilMiB(e.WriteBytes+e.MinFreeBytes), e.MinFreeBytes>>20)
}

// CeilMiB converts bytes to MiB, rounding up, so that a message never understates a requirement.
func CeilMiB(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }

// MinFreeBytes returns the disk space that backups, restores and Raft snapshots must leave free,
// which is a quarter of the reserve. These operations may use the other three quarters, because
// they are most important when disk space is low.
func MinFreeBytes(reserve int64) int64 { return reserve / 4 }

// CheckSnapshotFits returns a [*CopySpaceError] if writing size bytes of a Raft snapshot to dir would leave
// less than [MinFreeBytes]. A reserve of zero disables the check.
func CheckSnapshotFits(dir string, size, reserve int64) error {
	if reserve == 0 {
		return nil
	}

	free, err := FreeBytes(dir)
	if err != nil {
		return err
	}
	if minFree := MinFreeBytes(reserve); free-size < minFree {
		return &CopySpaceError{Dir: dir, FreeBytes: free, WriteBytes: size, MinFreeBytes: minFree}
	}
	return nil
}

// CancelWhenLow returns a context for work that holds a temporary copy of the database in dir. If
// free space falls below half of [MinFreeBytes], the context is cancelled with a [*CopySpaceError] as
// its cause. The work can then delete its copy before the disk is full. The caller must call stop.
func CancelWhenLow(ctx context.Context, dir string, reserve func() int64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})

	go func() {
		defer close(done)
		tick := time.NewTicker(checkInterval)
		defer tick.Stop()

		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}

			minFree := MinFreeBytes(reserve()) / 2
			if free, err := FreeBytes(dir); err == nil && free < minFree {
				cancel(&CopySpaceError{Dir: dir, FreeBytes: free, MinFreeBytes: minFree})
			}
		}
	}()

	return ctx, func() {
		cancel(nil)
		<-done
	}
}
