package fsm

import (
	"context"
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

var plainColumns = []int{0, 1, 2, 3, 4, 5, 6, record.DocColumn}

// statements are the prepared ones on the writer's connection.
type statements struct {
	all []driver.Stmt

	jobRow                    []driver.NamedValue // room for what bindJob gives
	putJob, putJobs           *statement
	putPlainJob, putPlainJobs *statement
	dropJobs                  *statement
	putFeed, trimFeed         *statement
	putRequests, trimRequests *statement
	putMeta, putMarker        *statement
	putDigest                 *statement // prepared on first use
	begin, commit, rollback   *statement
}

// statement is one prepared statement with room for its arguments. database/sql
// would lock, copy and convert for every row.
type statement struct {
	stmt driver.StmtExecContext
	args []driver.NamedValue
}

// statementSpec is a statement to be prepared.
type statementSpec struct {
	target **statement
	sql    string
}

// prepare prepares the statements that go with a version of the schema.
func (s *statements) prepare(ctx context.Context, raw driver.Conn, version int) error {
	if err := s.prepareJobs(ctx, raw, version); err != nil {
		return err
	}
	return s.prepareAll(ctx, raw, []statementSpec{
		{&s.dropJobs, sqlDropJobs},
		{&s.putFeed, sqlPutFeed},
		{&s.trimFeed, sqlTrimFeed},
		{&s.putRequests, sqlPutRequests},
		{&s.trimRequests, sqlTrimRequests},
		{&s.putMeta, sqlPutMeta},
		{&s.putMarker, sqlPutMarker},
		{&s.begin, "BEGIN IMMEDIATE"},
		{&s.commit, "COMMIT"},
		{&s.rollback, "ROLLBACK"},
	})
}

// prepareJobs prepares the statements that write jobs, whose columns have become more.
func (s *statements) prepareJobs(ctx context.Context, raw driver.Conn, version int) error {
	all := strings.Split(record.JobColumns(version), ", ")
	s.jobRow = make([]driver.NamedValue, len(all))
	plain := make([]string, len(plainColumns))
	for i, column := range plainColumns {
		plain[i] = all[column]
	}
	return s.prepareAll(ctx, raw, []statementSpec{
		{&s.putJob, insertJobsSQL(all, 1)},
		{&s.putJobs, insertJobsSQL(all, jobsPerInsert)},
		{&s.putPlainJob, insertJobsSQL(plain, 1)},
		{&s.putPlainJobs, insertJobsSQL(plain, jobsPerInsert)},
	})
}

func insertJobsSQL(columns []string, rows int) string {
	row := "(" + strings.Repeat("?, ", len(columns)-1) + "?)"
	return "INSERT OR REPLACE INTO jobs (" + strings.Join(columns, ", ") + ") VALUES " + strings.Repeat(row+", ", rows-1) + row
}

func (s *statements) prepareAll(ctx context.Context, raw driver.Conn, list []statementSpec) error {
	c, ok := raw.(driver.ConnPrepareContext)
	if !ok {
		return fmt.Errorf("the SQLite driver's %T cannot prepare", raw)
	}
	for _, x := range list {
		stmt, err := c.PrepareContext(ctx, x.sql)
		if err != nil {
			return fmt.Errorf("prepare %.40s: %w", x.sql, err)
		}
		s.all = append(s.all, stmt)
		exec, ok := stmt.(driver.StmtExecContext)
		if !ok {
			return fmt.Errorf("the SQLite driver's %T cannot execute", stmt)
		}
		n := strings.Count(x.sql, "?")
		args := make([]driver.NamedValue, n)
		for i := range args {
			args[i].Ordinal = i + 1
		}
		*x.target = &statement{stmt: exec, args: args}
	}
	return nil
}

func (s *statements) close() {
	for _, x := range s.all {
		_ = x.Close()
	}
	s.all = nil
}

// exec runs the statement. Values are int64, string, []byte or nil: never a
// time.Time, whose text differs between nodes.
func (s *statement) exec(values ...driver.Value) error {
	_, err := s.run(values)
	return err
}

// execCount is exec, and says how many rows were changed.
func (s *statement) execCount(values ...driver.Value) (int64, error) {
	result, err := s.run(values)
	if err != nil {
		return 0, err
	}
	return result.RowsAffected()
}

func (s *statement) run(values []driver.Value) (driver.Result, error) {
	for i, v := range values {
		s.args[i].Value = v
	}
	return s.stmt.ExecContext(context.Background(), s.args)
}

// jobWriter collects the rows of jobs into statements of many rows.
type jobWriter struct {
	full, plain jobBuffer
	row         []driver.NamedValue
}

// jobBuffer is for rows of the same columns: all of them, or those that every job has. SQLite
// takes as long to bind a NULL as a number.
type jobBuffer struct {
	insertOne, insertMany *statement
	columns               []int // what the statement has of those of bindJob; nil for all
	count                 int
	docs                  [jobsPerInsert][]byte // buffers, used again
}

// begin prepares for a flush.
func (w *jobWriter) begin(s *statements) {
	w.row = s.jobRow
	w.full.insertOne, w.full.insertMany = s.putJob, s.putJobs
	w.plain.insertOne, w.plain.insertMany, w.plain.columns = s.putPlainJob, s.putPlainJobs, plainColumns
}

func (w *jobWriter) put(j *job.Job) error {
	record.BindJob(w.row, j, nil)
	b := &w.full
	if hasOnlyPlainColumns(w.row) {
		b = &w.plain
	}
	doc, err := j.MarshalMsg(b.docs[b.count][:0])
	if err != nil {
		return fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	doc = record.AppendChecksum(doc)
	b.docs[b.count] = doc
	w.row[record.DocColumn].Value = doc
	return b.put(w.row)
}

// hasOnlyPlainColumns reports whether a row has no more than what every job has.
func hasOnlyPlainColumns(row []driver.NamedValue) bool {
	for i := range row {
		if row[i].Value != nil && !slices.Contains(plainColumns, i) {
			return false
		}
	}
	return true
}

// put adds a row, and writes those that there are when they are enough.
func (b *jobBuffer) put(row []driver.NamedValue) error {
	width := len(b.insertOne.args)
	for i, to := 0, b.insertMany.args[b.count*width:][:width]; i < width; i++ {
		from := i
		if b.columns != nil {
			from = b.columns[i]
		}
		to[i].Value = row[from].Value
	}
	if b.count++; b.count < jobsPerInsert {
		return nil
	}
	b.count = 0
	return b.insertMany.exec()
}

// finish writes what is left.
func (w *jobWriter) finish() error {
	if err := w.full.finish(); err != nil {
		return err
	}
	return w.plain.finish()
}

func (b *jobBuffer) finish() error {
	width := len(b.insertOne.args)
	for i := range b.count {
		for k, from := range b.insertMany.args[i*width:][:width] {
			b.insertOne.args[k].Value = from.Value
		}
		if err := b.insertOne.exec(); err != nil {
			return err
		}
	}
	b.count = 0
	for i, doc := range b.docs {
		if cap(doc) > 64<<10 {
			b.docs[i] = nil
		}
	}
	return nil
}

// The statements of the flusher, besides those that a kind has made from its columns. Rows
// are replaced whole; jobs, which are the bulk, go in many at once.
const (
	jobsPerInsert   = 16
	sqlDropJobs     = "DELETE FROM jobs WHERE id BETWEEN ? AND ?"
	sqlPutFeed      = "INSERT INTO feed (idx, doc) VALUES (?, ?)"
	sqlTrimFeed     = "DELETE FROM feed WHERE idx <= ?"
	sqlPutRequests  = "INSERT INTO requests (idx, doc) VALUES (?, ?)"
	sqlTrimRequests = "DELETE FROM requests WHERE idx <= ?"
	sqlPutMeta      = "UPDATE meta SET applied_index = ?, applied_term = ?, last_time = ?, last_id = ?, last_chunk = ?, cluster_id = ?, feed_trimmed = ?, feed_bytes = ?, conf_index = ?, conf = ?, stamp = ?"
	sqlPutMarker    = "UPDATE meta SET marker_index = ?, marker_term = ?, marker_conf_index = ?, marker_conf = ?"
)
