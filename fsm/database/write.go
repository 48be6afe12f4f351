package database

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/tinylib/msgp/msgp"
)

// WriteOptions configures a transaction.
type WriteOptions struct {
	// Sync makes the commit wait for fsync.
	Sync bool
	// HighLoad selects larger and less frequent WAL checkpoints.
	HighLoad bool
	// MigrateToVersion migrates the schema to this version at the start of the transaction, if the
	// schema is older.
	MigrateToVersion int
}

// Tx is a write transaction. It is valid only until the callback passed to Write returns.
//
// Tx calls the SQLite driver directly for speed. The database/sql package would take locks and
// would copy and convert the arguments for every row.
type Tx struct {
	// SchemaVersion is the schema version within the transaction.
	SchemaVersion int

	db *DB
}

// Write runs f in a transaction, which it commits if f returns nil.
func (d *DB) Write(opts WriteOptions, f func(*Tx) error) error {
	return d.withWriter(func() error {
		if err := d.setWALCheckpointThreshold(opts.HighLoad); err != nil {
			return err
		}
		return d.runStampedTransaction(opts, f)
	})
}

// SyncWAL fsyncs the write-ahead log (WAL), including any data that a previous process wrote but
// left in the operating system's cache. It does this by committing a transaction with
// synchronous=FULL, which makes SQLite sync the whole WAL.
func (d *DB) SyncWAL() error {
	return d.withWriter(func() error {
		return d.runStampedTransaction(WriteOptions{Sync: true}, func(*Tx) error { return nil })
	})
}

// withWriter calls f with exclusive use of writerDriverConn.
func (d *DB) withWriter(f func() error) error {
	return ExplainError(d.Path, d.writerConn.Raw(func(any) error { return f() }))
}

// runStampedTransaction runs f in a transaction. The transaction also increments the transaction
// count in the database's stamp (see stamp.go). Call it inside withWriter.
func (d *DB) runStampedTransaction(opts WriteOptions, f func(*Tx) error) (err error) {
	if opts.Sync {
		if err := d.setSynchronous("FULL"); err != nil {
			return err
		}
		defer func() {
			if resetErr := d.setSynchronous("NORMAL"); err == nil {
				err = resetErr
			}
		}()
	}

	tx := &Tx{db: d, SchemaVersion: max(d.SchemaVersion(), opts.MigrateToVersion)}
	stamp := d.lastCommitStamp.next()
	if err := tx.Exec("BEGIN IMMEDIATE"); err != nil {
		return err
	}
	if err := d.writeAndCommit(tx, stamp, f); err != nil {
		_ = tx.Exec("ROLLBACK") // SQLite may have rolled back already
		return err
	}

	d.lastCommitStamp = stamp
	d.commitCount.Add(1)
	d.schemaVersion.Store(int64(tx.SchemaVersion))
	if cap(d.encodeBuf) > maxKeptEncodeBytes {
		d.encodeBuf = nil
	}
	return nil
}

// maxKeptEncodeBytes is the capacity of the largest encoding buffer that is kept between transactions.
const maxKeptEncodeBytes = 1 << 20

// writeAndCommit completes a transaction that has begun. After an error, the caller must roll it back.
func (d *DB) writeAndCommit(tx *Tx, stamp fileStamp, f func(*Tx) error) error {
	if err := d.protectQueryPlans(); err != nil {
		return err
	}
	if tx.SchemaVersion > d.SchemaVersion() {
		if err := schema.Migrate(d.execRaw, d.migrations, d.SchemaVersion(), tx.SchemaVersion); err != nil {
			return err
		}
	}

	if err := f(tx); err != nil {
		return err
	}
	if err := tx.Exec(sqlWriteStamp, stamp[:]); err != nil {
		return err
	}
	return tx.Exec("COMMIT")
}

// Exec runs a statement, which is prepared on first use. Values must be int64, string, []byte or
// nil. Never pass a time.Time. The driver would store it as text, and that text differs between
// nodes.
func (tx *Tx) Exec(query string, values ...any) error {
	_, err := tx.execPrepared(query, values)
	return err
}

// ExecCount is like Exec, but also returns the number of changed rows.
func (tx *Tx) ExecCount(query string, values ...any) (int64, error) {
	result, err := tx.execPrepared(query, values)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (tx *Tx) execPrepared(query string, values []any) (driver.Result, error) {
	s, err := tx.Prepare(query)
	if err != nil {
		return nil, err
	}
	for i, v := range values {
		s.Args[i].Value = v
	}
	return s.stmt.ExecContext(context.Background(), s.Args)
}

// Query calls f for each row of a query. The values passed to f remain valid after f returns.
func (tx *Tx) Query(query string, args []int64, f func([]driver.Value) error) error {
	return tx.db.queryRaw(query, args, f)
}

// Encode encodes v. The result is valid only until the next call of Encode or EncodeWithChecksum.
func (tx *Tx) Encode(v msgp.Marshaler) (doc []byte, err error) {
	tx.db.encodeBuf, err = v.MarshalMsg(tx.db.encodeBuf[:0])
	return tx.db.encodeBuf, err
}

// EncodeWithChecksum encodes v and appends a checksum. The result is valid only until the next
// call.
func (tx *Tx) EncodeWithChecksum(v msgp.Marshaler) ([]byte, error) {
	doc, err := tx.Encode(v)
	return record.AppendChecksum(doc), err
}

// Statement is a prepared statement on the write connection. Use it only inside a transaction.
type Statement struct {
	// Args has one element for each parameter. Set their values before you call Exec.
	Args []driver.NamedValue

	stmt driverStatement
}

// driverStatement is a prepared statement of the SQLite driver.
type driverStatement interface {
	driver.Stmt
	driver.StmtExecContext
}

// Prepare returns the prepared statement for query. It stays valid until the database is closed.
func (tx *Tx) Prepare(query string) (*Statement, error) {
	if s := tx.db.writerStatements[query]; s != nil {
		return s, nil
	}

	stmt, err := tx.db.writerDriverConn.PrepareContext(context.Background(), query)
	if err != nil {
		return nil, fmt.Errorf("prepare %.40s: %w", query, err)
	}

	s := &Statement{stmt: stmt.(driverStatement), Args: make([]driver.NamedValue, strings.Count(query, "?"))}
	for i := range s.Args {
		s.Args[i].Ordinal = i + 1
	}
	tx.db.writerStatements[query] = s
	return s, nil
}

// Exec runs the statement with the current values of Args.
func (s *Statement) Exec() error {
	_, err := s.stmt.ExecContext(context.Background(), s.Args)
	return err
}

// setSynchronous sets whether a commit waits for fsync. Call it inside withWriter.
//
// SQLite applies this pragma when the statement is prepared, not when it is executed. The statement
// must therefore be prepared again on every call.
func (d *DB) setSynchronous(level string) error { return d.execRaw("PRAGMA synchronous = " + level) }

// execRaw runs one or more statements. Call it inside withWriter.
func (d *DB) execRaw(query string) error {
	_, err := d.writerDriverConn.ExecContext(context.Background(), query, nil)
	return err
}

// queryRaw calls f for each row of a query. The values passed to f remain valid after f returns.
// Call queryRaw inside withWriter.
func (d *DB) queryRaw(query string, args []int64, f func([]driver.Value) error) error {
	named := make([]driver.NamedValue, len(args))
	for i, arg := range args {
		named[i] = driver.NamedValue{Ordinal: i + 1, Value: arg}
	}

	rows, err := d.writerDriverConn.QueryContext(context.Background(), query, named)
	if err != nil {
		return err
	}
	defer rows.Close() // do not add a second Close call: it would cause a double free in the driver

	values := make([]driver.Value, len(rows.Columns()))
	for {
		err = rows.Next(values)
		if err == nil {
			err = f(values)
		}
		if err != nil {
			break
		}
	}

	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}
