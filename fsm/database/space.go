package database

import (
	"context"
	"database/sql/driver"
	"fmt"
	"os"
	"strconv"
)

// SQLite syncs its write-ahead log when that has so many pages, and moves them into the database.
// Meanwhile the disk holds up the log of Raft, and all nodes come to that point together. Even a few
// jobs fill it within seconds, because every flush adds the same pages again: so a quiet node
// syncs little at a time, which nobody notices. A busy one saves more by doing it seldom
// (docs/performance.md).
const (
	IdleCheckpointPages = 250
	busyCheckpointPages = 4000
)

// setCheckpointThreshold sets the size of the write-ahead log that triggers a checkpoint. Call it inside
// withWriter.
func (d *DB) setCheckpointThreshold(busy bool) error {
	pages := IdleCheckpointPages
	if busy {
		pages = busyCheckpointPages
	}
	if pages == d.walCheckpointPages {
		return nil
	}
	d.walCheckpointPages = pages
	return d.execRaw("PRAGMA wal_autocheckpoint = " + strconv.Itoa(pages))
}

// pagesPerShrink is the number of pages that one call of Shrink releases: 4 MiB.
const pagesPerShrink = 1024

// Shrink returns up to 4 MiB of free pages, and the write-ahead log, to the file system.
func (d *DB) Shrink() error {
	return d.withWriter(func() error {
		var pages int64
		err := d.queryRaw("SELECT freelist_count FROM pragma_freelist_count, pragma_auto_vacuum WHERE auto_vacuum = 2", nil, func(row []driver.Value) error {
			pages, _ = row[0].(int64)
			return nil
		})
		if err == nil && pages > 0 {
			err = d.runStampedTransaction(WriteOptions{}, func(tx *Tx) error {
				// The pragma releases one page for each row that is read.
				return tx.Query(fmt.Sprintf("PRAGMA incremental_vacuum(%d)", pagesPerShrink), nil, func([]driver.Value) error { return nil })
			})
		}
		if err != nil {
			return err
		}
		// The files shrink at a checkpoint. It must not wait for a long reader such as a backup.
		return d.execRaw("PRAGMA busy_timeout = 0; PRAGMA wal_checkpoint(TRUNCATE); PRAGMA " + busyTimeoutPragma)
	})
}

// UsedAndFreeBytes returns the bytes in used pages and in free pages.
func (d *DB) UsedAndFreeBytes(ctx context.Context) (used, free int64, err error) {
	err = d.lookupPool.QueryRowContext(ctx, `SELECT (page_count - freelist_count) * page_size, freelist_count * page_size
FROM pragma_page_count, pragma_freelist_count, pragma_page_size`).Scan(&used, &free)
	return used, free, err
}

// FileSizes returns the sizes of the database file and of its write-ahead log, or zero for a file
// that is missing. It does not open the files, because closing them would drop SQLite's locks.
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
