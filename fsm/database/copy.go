package database

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/sys/bulkio"
)

// ReadTx is a read transaction on a dedicated connection. It sees the database as it was when
// the transaction started, even while the writer continues.
type ReadTx struct {
	*sql.Conn
	pool         *sql.DB
	databasePath string
}

// BeginSnapshot starts a ReadTx. It opens a new connection, so it never waits for a pooled
// connection to become free.
func (d *DB) BeginSnapshot(ctx context.Context) (*ReadTx, error) {
	tx := &ReadTx{databasePath: d.Path, pool: openPool(readerDSN(d.Path), 1)}
	var err error
	tx.Conn, err = tx.pool.Conn(ctx)
	if err == nil {
		_, err = tx.ExecContext(ctx, "BEGIN")
	}
	if err == nil { // read a row now, because SQLite does not take the snapshot until the first read
		err = tx.QueryRowContext(ctx, "SELECT applied_index FROM meta").Scan(new(int64))
	}
	if err != nil {
		return nil, errors.Join(ExplainError(d.Path, err), tx.Close())
	}
	return tx, nil
}

// Close ends the transaction.
func (r *ReadTx) Close() error {
	if r.Conn != nil {
		_ = r.Conn.Close()
	}
	return r.pool.Close()
}

// CopyTo writes the snapshot to a new file, fsyncs the file and returns its size.
//
// The node normally keeps "reserve" bytes of the disk free, but the copy may use some of that
// space. If the copy would leave too little free space, CopyTo fails without writing anything.
func (r *ReadTx) CopyTo(ctx context.Context, path string, reserve int64) (size int64, err error) {
	source, err := os.Stat(r.databasePath)
	if err != nil {
		return 0, err
	}
	if err := disk.CheckSnapshotFits(filepath.Dir(path), source.Size(), reserve); err != nil {
		return 0, err
	}
	if err := preallocate(path, source.Size()); err != nil {
		_ = os.Remove(path)
		return 0, err
	}

	if err := r.Raw(func(raw any) error { return copyDatabase(ctx, raw, path) }); err != nil {
		_ = bulkio.Remove(path)
		return 0, fmt.Errorf("copy the database to %s: %w", path, ExplainError(path, err))
	}
	if err := SyncPath(path); err != nil {
		return 0, err
	}

	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), os.Truncate(path, info.Size()) // releases unused preallocated space
}

// CopyFromWriter copies the database to path through the writer's open connection, so it works even
// if the database files have been deleted. Before copying, it calls checkSpace with the size of the
// copy.
func (d *DB) CopyFromWriter(ctx context.Context, path string, checkSpace func(size int64) error) error {
	var size int64
	const query = "SELECT page_count * page_size FROM pragma_page_count, pragma_page_size"
	if err := d.writerConn.QueryRowContext(ctx, query).Scan(&size); err != nil {
		return err
	}
	if err := checkSpace(size); err != nil {
		return err
	}
	return d.writerConn.Raw(func(raw any) error { return copyDatabase(ctx, raw, path) })
}

// pagesPerCopyStep is the number of pages copied between syncs and checks for cancellation.
const pagesPerCopyStep = bulkio.SyncBytes / 4096

// copyDatabase copies the database of a driver connection to a file.
func copyDatabase(ctx context.Context, raw any, path string) error {
	backup, err := raw.(driverConn).NewBackup(fileDSN(path, "rwc", "journal_mode(OFF)", "synchronous(OFF)"))
	if err != nil {
		return err
	}

	var syncer bulkio.Syncer
	for more := true; more && err == nil; {
		if ctx.Err() != nil {
			err = context.Cause(ctx)
			break
		}
		more, err = backup.Step(pagesPerCopyStep)
		if more && err == nil {
			// Sync as the copy grows. Closing the descriptor that SyncPath opens releases SQLite's lock
			// on the copy (see DB.FileSizes). That is harmless, because nothing else has the copy open.
			err = syncer.Start(func() error { return SyncPath(path) })
		}
	}
	return errors.Join(cmp.Or(err, syncer.Wait()), backup.Finish())
}
