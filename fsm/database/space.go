package database

import (
	"context"
	"database/sql/driver"
	"fmt"
	"os"
	"strconv"
)

// SQLite checkpoints its write-ahead log (WAL) when the WAL reaches one of these sizes, in pages.
//
// A large WAL checkpoint can stall the whole cluster. It competes with the Raft log for the disk, and
// all nodes checkpoint at about the same time. Even a light load fills the WAL within seconds,
// because every flush appends new copies of the same pages.
//
// A lightly loaded node therefore uses a low threshold, which keeps each WAL checkpoint too small to
// notice. A busy node uses a higher threshold, because it gains more from checkpointing less often.
// See docs/decisions/0032-performance-tuning.md.
const (
	IdleWALCheckpointPages = 250
	busyWALCheckpointPages = 4000
)

// setWALCheckpointThreshold sets the size of the WAL that triggers a WAL checkpoint. Call it inside
// withWriter.
func (d *DB) setWALCheckpointThreshold(busy bool) error {
	pages := IdleWALCheckpointPages
	if busy {
		pages = busyWALCheckpointPages
	}
	if pages == d.walCheckpointPages {
		return nil
	}

	d.walCheckpointPages = pages
	return d.execRaw("PRAGMA wal_autocheckpoint = " + strconv.Itoa(pages))
}

// pagesPerShrink is the number of pages that one call of Shrink releases: 4 MiB.
const pagesPerShrink = 1024

// Shrink truncates the write-ahead log and returns up to 4 MiB of unused database pages to the file
// system.
func (d *DB) Shrink() error {
	return d.withWriter(func() error {
		var freePages int64
		// Only a database with incremental auto_vacuum (mode 2) can release pages. For any other, the
		// query returns no row, and freePages stays zero.
		const query = "SELECT freelist_count FROM pragma_freelist_count, pragma_auto_vacuum WHERE auto_vacuum = 2"
		err := d.queryRaw(query, nil, func(row []driver.Value) error {
			freePages, _ = row[0].(int64)
			return nil
		})
		if err == nil && freePages > 0 {
			err = d.runStampedTransaction(WriteOptions{}, func(tx *Tx) error {
				// The pragma releases one page for each result row that is read, so run it as a
				// query and read all rows.
				vacuum := fmt.Sprintf("PRAGMA incremental_vacuum(%d)", pagesPerShrink)
				return tx.Query(vacuum, nil, func([]driver.Value) error { return nil })
			})
		}
		if err != nil {
			return err
		}

		// The files shrink only at a WAL checkpoint. Disable the busy timeout so that the checkpoint
		// does not wait for a long-running reader such as a backup.
		return d.execRaw("PRAGMA busy_timeout = 0; PRAGMA wal_checkpoint(TRUNCATE); PRAGMA " + busyTimeoutPragma)
	})
}

// pageUsage is a result of UsedAndFreeBytes. It is valid while DB.commitCount equals commitCount.
type pageUsage struct {
	commitCount          uint64
	usedBytes, freeBytes int64
}

// UsedAndFreeBytes returns the total size of the database's used pages and of its free pages. The
// result is cached until the next commit, because even an idle node asks several times a second.
func (d *DB) UsedAndFreeBytes(ctx context.Context) (used, free int64, err error) {
	commitCount := d.commitCount.Load() // load it first, so that a commit during the query invalidates the result
	if cached := d.lastPageUsage.Load(); cached != nil && cached.commitCount == commitCount {
		return cached.usedBytes, cached.freeBytes, nil
	}

	err = d.lookupPool.QueryRowContext(ctx, `SELECT (page_count - freelist_count) * page_size, freelist_count * page_size
FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&used, &free)
	if err == nil {
		d.lastPageUsage.Store(&pageUsage{commitCount, used, free})
	}
	return used, free, err
}

// FileSizes returns the sizes of the database file and of its write-ahead log. The size of a
// missing file is zero.
//
// FileSizes must not open the files. Closing any descriptor of a file releases all of the process's
// locks on that file, including SQLite's locks.
func (d *DB) FileSizes() (main, wal int64) {
	size := func(path string) int64 {
		info, err := os.Stat(path)
		if err != nil {
			return 0
		}
		return info.Size()
	}
	return size(d.Path), size(d.Path + "-wal")
}
