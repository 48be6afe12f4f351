package tables

import (
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
)

var commonColumns = []int{0, 1, 2, 3, 4, 5, 6, record.DocColumnIndex}

func insertJobsSQL(columns []string, rows int) string {
	row := "(" + strings.Repeat("?, ", len(columns)-1) + "?)"
	return "INSERT OR REPLACE INTO jobs (" + strings.Join(columns, ", ") + ") VALUES " + strings.Repeat(row+", ", rows-1) + row
}

// jobWriter inserts job rows, several with each statement.
type jobWriter struct {
	schemaVersion                   int // of the schema that the statements were prepared for
	allColumnsBuf, commonColumnsBuf jobInsertBuffer
	row                             []driver.NamedValue // scratch space for record.BindJob
}

// jobInsertBuffer is for rows of the same columns: all of them, or those that every job has. SQLite
// takes as long to bind a NULL as a number.
type jobInsertBuffer struct {
	insertOne, insertMany *database.Statement
	columns               []int // what the statement has of those of record.BindJob; nil for all
	count                 int
	docs                  [jobsPerInsert][]byte // buffers, used again
}

// begin prepares the statements, unless the schema is the same as in the previous flush.
func (w *jobWriter) begin(tx *database.Tx) error {
	if w.schemaVersion == tx.SchemaVersion {
		return nil
	}
	all := strings.Split(record.JobColumns(tx.SchemaVersion), ", ")
	plain := make([]string, len(commonColumns))
	for i, column := range commonColumns {
		plain[i] = all[column]
	}
	w.schemaVersion, w.row, w.commonColumnsBuf.columns = tx.SchemaVersion, make([]driver.NamedValue, len(all)), commonColumns
	if err := w.allColumnsBuf.prepare(tx, all); err != nil {
		return err
	}
	return w.commonColumnsBuf.prepare(tx, plain)
}

func (b *jobInsertBuffer) prepare(tx *database.Tx, columns []string) (err error) {
	if b.insertOne, err = tx.Prepare(insertJobsSQL(columns, 1)); err != nil {
		return err
	}
	b.insertMany, err = tx.Prepare(insertJobsSQL(columns, jobsPerInsert))
	return err
}

func (w *jobWriter) put(j *job.Job) error {
	record.BindJob(w.row, j, nil)
	b := &w.allColumnsBuf
	if hasOnlyCommonColumns(w.row) {
		b = &w.commonColumnsBuf
	}
	doc, err := j.MarshalMsg(b.docs[b.count][:0])
	if err != nil {
		return fmt.Errorf("encode job %d: %w", j.ID, err)
	}
	doc = record.AppendChecksum(doc)
	b.docs[b.count] = doc
	w.row[record.DocColumnIndex].Value = doc
	return b.put(w.row)
}

// hasOnlyCommonColumns reports whether a row has no more than what every job has.
func hasOnlyCommonColumns(row []driver.NamedValue) bool {
	for i := range row {
		if row[i].Value != nil && !slices.Contains(commonColumns, i) {
			return false
		}
	}
	return true
}

// put adds a row, and writes those that there are when they are enough.
func (b *jobInsertBuffer) put(row []driver.NamedValue) error {
	width := len(b.insertOne.Args)
	for i, to := 0, b.insertMany.Args[b.count*width:][:width]; i < width; i++ {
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
	return b.insertMany.Exec()
}

// finish writes what is left.
func (w *jobWriter) finish() error {
	if err := w.allColumnsBuf.finish(); err != nil {
		return err
	}
	return w.commonColumnsBuf.finish()
}

func (b *jobInsertBuffer) finish() error {
	width := len(b.insertOne.Args)
	for i := range b.count {
		for k, from := range b.insertMany.Args[i*width:][:width] {
			b.insertOne.Args[k].Value = from.Value
		}
		if err := b.insertOne.Exec(); err != nil {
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

// jobsPerInsert is the number of jobs in one INSERT statement.
const jobsPerInsert = 16
