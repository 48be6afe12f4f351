package tables

import (
	"database/sql/driver"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/segment"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// jobsPerInsert is the number of jobs in one INSERT statement.
	jobsPerInsert = 16
	// maxReusedDocBytes is the size of the largest document buffer that is kept between flushes.
	maxReusedDocBytes = 64 << 10
)

// commonColumnIndexes lists the columns that most jobs use, as indexes into record.JobColumnsSQL.
var commonColumnIndexes = []int{0, 1, 2, 3, 4, 5, 6, record.DocColumnIndex}

func insertJobsSQL(columns []string, rows int) string {
	row := "(" + strings.Repeat("?, ", len(columns)-1) + "?)"
	return "INSERT OR REPLACE INTO jobs (" + strings.Join(columns, ", ") + ") VALUES " +
		strings.Repeat(row+", ", rows-1) + row
}

// jobWriter inserts job rows using multi-row INSERT statements.
type jobWriter struct {
	allColumnsInserter, commonColumnsInserter jobInsertBuffer
	scratchRow                                []driver.NamedValue // scratch space for record.BindJobColumns
	payloads                                  payloadWriter
}

// jobInsertBuffer collects job rows for a multi-row INSERT. A jobWriter has two buffers: one
// inserts all columns, and the other inserts only the columns that most jobs use. The second is
// faster, because binding NULL to an unused column costs as much as binding a number.
type jobInsertBuffer struct {
	insertOneStmt, insertManyStmt *database.Statement
	// columnIndexes selects from the output of record.BindJobColumns. Nil means all columns.
	columnIndexes    []int
	bufferedRowCount int
	docBuffers       [jobsPerInsert][]byte // reused between statements
}

// prepareStatements prepares the statements on first use.
func (w *jobWriter) prepareStatements(tx *database.Tx) error {
	if w.scratchRow != nil {
		return nil
	}

	allColumns := strings.Split(record.JobColumnsSQL, ", ")
	commonColumns := make([]string, len(commonColumnIndexes))
	for i, column := range commonColumnIndexes {
		commonColumns[i] = allColumns[column]
	}
	w.scratchRow = make([]driver.NamedValue, len(allColumns))
	w.commonColumnsInserter.columnIndexes = commonColumnIndexes

	if err := w.payloads.prepare(tx, allColumns); err != nil {
		return err
	}
	if err := w.allColumnsInserter.prepare(tx, allColumns); err != nil {
		return err
	}
	return w.commonColumnsInserter.prepare(tx, commonColumns)
}

func (b *jobInsertBuffer) prepare(tx *database.Tx, columns []string) (err error) {
	b.insertOneStmt, err = tx.Prepare(insertJobsSQL(columns, 1))
	if err != nil {
		return err
	}
	b.insertManyStmt, err = tx.Prepare(insertJobsSQL(columns, jobsPerInsert))
	return err
}

// put stores a job as a row, which may stay buffered until insertBufferedRows. There are three forms:
//   - An unfinished job keeps any large payload separately, so that updates do not rewrite it. So does a
//     finished job whose payload would not compress.
//   - A job that awaits packing stays uncompressed, because its segment will be compressed as a whole.
//   - Any other job is compressed.
func (w *jobWriter) put(j *model.Job) error {
	record.BindJobColumns(w.scratchRow, j, nil)
	buffer := &w.allColumnsInserter
	if hasOnlyCommonColumns(w.scratchRow) {
		buffer = &w.commonColumnsInserter
	}

	doc, err := j.MarshalMsg(buffer.docBuffers[buffer.bufferedRowCount][:0])
	if err != nil {
		return fmt.Errorf("encode job %d: %w", j.ID, err)
	}

	separatePayload := !j.State.Terminal() || w.payloads.isMostlyRandomPayload(j)
	awaitsPacking := segment.IsPackable(j) && len(doc) <= segment.MaxPackedJobBytes
	if !separatePayload && !awaitsPacking {
		doc = record.CompressDoc(doc)
	}
	doc = record.AppendChecksum(doc)
	buffer.docBuffers[buffer.bufferedRowCount] = doc

	if separatePayload {
		if written, err := w.payloads.put(j, w.scratchRow, doc); written || err != nil {
			return err
		}
	}
	w.scratchRow[record.DocColumnIndex].Value = doc
	return buffer.put(w.scratchRow)
}

// hasOnlyCommonColumns reports whether all columns outside commonColumnIndexes are NULL.
func hasOnlyCommonColumns(row []driver.NamedValue) bool {
	for i := range row {
		if row[i].Value != nil && !slices.Contains(commonColumnIndexes, i) {
			return false
		}
	}
	return true
}

// put buffers a row, and inserts the buffered rows once there are jobsPerInsert of them.
func (b *jobInsertBuffer) put(row []driver.NamedValue) error {
	width := len(b.insertOneStmt.Args)
	args := b.insertManyStmt.Args[b.bufferedRowCount*width:][:width]
	for i := range args {
		from := i
		if b.columnIndexes != nil {
			from = b.columnIndexes[i]
		}
		args[i].Value = row[from].Value
	}

	b.bufferedRowCount++
	if b.bufferedRowCount < jobsPerInsert {
		return nil
	}
	b.bufferedRowCount = 0
	return b.insertManyStmt.Exec()
}

// insertBufferedRows inserts any rows that are still buffered.
func (w *jobWriter) insertBufferedRows() error {
	if err := w.allColumnsInserter.insertBufferedRows(); err != nil {
		return err
	}
	return w.commonColumnsInserter.insertBufferedRows()
}

func (b *jobInsertBuffer) insertBufferedRows() error {
	width := len(b.insertOneStmt.Args)
	for i := range b.bufferedRowCount {
		for k, from := range b.insertManyStmt.Args[i*width:][:width] {
			b.insertOneStmt.Args[k].Value = from.Value
		}
		if err := b.insertOneStmt.Exec(); err != nil {
			return err
		}
	}

	b.bufferedRowCount = 0
	for i, doc := range b.docBuffers {
		if cap(doc) > maxReusedDocBytes {
			b.docBuffers[i] = nil
		}
	}
	return nil
}
