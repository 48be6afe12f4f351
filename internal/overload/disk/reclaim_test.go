package disk

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// fakeDatabase has sizes in MiB.
type fakeDatabase struct {
	file, wal, step, shrinks int64
	used                     func() int64
}

func (d *fakeDatabase) DiskUsage(context.Context) (DatabaseUsage, error) {
	return DatabaseUsage{UsedBytes: d.used() << 20, FreePageBytes: (d.file - d.used()) << 20}, nil
}

func (d *fakeDatabase) ShrinkDatabase() error {
	d.file -= d.step
	d.shrinks++
	return nil
}

func (d *fakeDatabase) WALBytes() int64 { return d.wal << 20 }

func TestReclaim(t *testing.T) {
	constant := func() int64 { return 100 }
	sawtooth := func() int64 { return 400 + 10*int64(time.Now().Second()+5) }
	for _, tt := range []struct {
		name        string
		db          fakeDatabase
		duration    time.Duration
		wantShrinks int64
	}{
		{"surplus is released", fakeDatabase{file: 1000, step: 4, used: constant}, time.Hour, (1000 - 108) / 4},
		{"releases are paced", fakeDatabase{file: 1000, step: 4, used: constant}, 2*time.Minute + 900*time.Millisecond, 5},
		{"reused pages are kept", fakeDatabase{file: 1040, step: 4, used: sawtooth}, time.Hour, 0},
		{"a reader blocks WAL checkpoints", fakeDatabase{file: 1000, step: 4, wal: 100, used: constant}, 3 * time.Minute, 1},
		{"the file cannot shrink", fakeDatabase{file: 1000, used: constant}, 3 * time.Minute, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.duration)
			defer cancel()
			if Reclaim(ctx, &tt.db, slog.New(slog.DiscardHandler)); tt.db.shrinks != tt.wantShrinks {
				t.Errorf("%s: %d steps, want %d", tt.name, tt.db.shrinks, tt.wantShrinks)
			}
		})
	}
}
