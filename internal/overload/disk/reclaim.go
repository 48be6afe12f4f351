package disk

import (
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// Free pages are surplus if they stay unused for reclaimSamples measurements. That spans several
	// retention sweeps, so the pages that a steady workload frees and reuses are not surplus.
	reclaimSampleInterval = 10 * time.Second
	reclaimSamples        = 12
	// minSpareBytes is the minimum total size of the free pages that the database keeps for reuse.
	minSpareBytes = 8 << 20
	// minShrinkPause is the shortest pause between two calls of ShrinkDatabase.
	minShrinkPause = 200 * time.Millisecond
	// maxWALBytesForShrink stops shrinking while a long reader, such as a backup, prevents WAL checkpoints.
	// Every page that is moved would add to the write-ahead log.
	maxWALBytesForShrink = 32 << 20
)

// Database is a database whose file can shrink. *fsm.Machine implements it.
type Database interface {
	DiskUsage(ctx context.Context) (DatabaseUsage, error)
	// ShrinkDatabase releases a few free pages and tries to truncate the write-ahead log.
	ShrinkDatabase() error
	WALBytes() int64
}

// Reclaim returns the database's surplus free pages to the file system until ctx is cancelled.
func Reclaim(ctx context.Context, db Database, log *slog.Logger) {
	for ctx.Err() == nil {
		surplus, err := observeSurplus(ctx, db)
		if err == nil && surplus > 0 {
			err = release(ctx, db, surplus)
		}
		if err != nil && ctx.Err() == nil {
			log.WarnContext(ctx, "failed to return free database pages to the file system", slog.Any("error", err))
		}
	}
}

func (d DatabaseUsage) spareBytes() int64 { return max(minSpareBytes, d.UsedBytes/16) }

// observeSurplus watches the database and returns the size of the free pages that it did not need. It
// returns zero as soon as there are too few to be worth releasing.
func observeSurplus(ctx context.Context, db Database) (int64, error) {
	surplus := int64(math.MaxInt64)
	for range reclaimSamples {
		if !ctxutil.Sleep(ctx, reclaimSampleInterval) {
			return 0, ctx.Err()
		}
		usage, err := db.DiskUsage(ctx)
		if err != nil || usage.FreePageBytes <= 2*usage.spareBytes() {
			return 0, err
		}
		surplus = min(surplus, usage.FreePageBytes-usage.spareBytes())
	}
	return surplus, nil
}

// release shrinks the file by up to the given size. It blocks flushes for at most a tenth of the time.
func release(ctx context.Context, db Database, bytes int64) error {
	usage, err := db.DiskUsage(ctx)
	if err != nil {
		return err
	}

	size := usage.UsedBytes + usage.FreePageBytes
	target := size - bytes
	for size > target && usage.FreePageBytes > usage.spareBytes() {
		start := time.Now()
		if err := db.ShrinkDatabase(); err != nil {
			return err
		}
		if db.WALBytes() > maxWALBytesForShrink {
			return nil
		}

		pause := max(minShrinkPause, 9*time.Since(start))
		if !ctxutil.Sleep(ctx, pause) {
			return nil
		}

		usage, err = db.DiskUsage(ctx)
		if err != nil {
			return err
		}
		newSize := usage.UsedBytes + usage.FreePageBytes
		if newSize >= size {
			return nil // the file is growing again, or was created without auto_vacuum
		}
		size = newSize
	}
	return nil
}
