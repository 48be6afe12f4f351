package output

import (
	"bufio"
	"cmp"
	"encoding/json"
	"iter"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

const (
	// maxBufferedRows is how many rows of a list are aligned and written together.
	maxBufferedRows = 1000
	// jsonFlushDelay is the longest time that a line of JSON stays buffered while a list waits for more items.
	jsonFlushDelay = 50 * time.Millisecond
)

// ListFormat describes how a list command prints items of type T.
type ListFormat[T any] struct {
	Header []string
	// DroppableHeaders is passed to the Table.
	DroppableHeaders []string
	// RowCells returns the cells of an item, in the order of Header.
	RowCells func(T) []any
	// EmptyMessage is printed to stderr instead of a table when there are no items. If EmptyMessage
	// is "", an empty list is printed as a table with only a header.
	EmptyMessage string
	// EmptyCommand, if set, is a command to suggest at the end of EmptyMessage, such as "type apply".
	EmptyCommand string
	// MaxItems is the maximum number of items to print, or 0 for no limit. If Print receives more
	// items, it adds a note that the list was truncated. Callers should therefore fetch one extra
	// item; see LimitPlusOne.
	MaxItems int
}

// Print writes items as a table, or streams them as lines of JSON. It stops at the first error.
func (l ListFormat[T]) Print(p *Printer, items iter.Seq2[T, error]) error {
	table := p.NewTable(l.Header...)
	table.DroppableHeaders = l.DroppableHeaders
	lines := newJSONLineWriter(p)

	count, truncated := 0, false
	for item, err := range items {
		if err != nil {
			// Show the results of an interrupted search. err is the error that matters.
			if count > 0 && !p.JSONMode {
				_ = table.Flush()
			}
			return cmp.Or(err, lines.flush())
		}
		truncated = l.MaxItems > 0 && count == l.MaxItems
		if truncated {
			break
		}

		count++
		if p.JSONMode {
			err = lines.write(item)
		} else {
			table.AddRow(l.RowCells(item)...)
			if count%maxBufferedRows == 0 {
				err = table.Flush()
			}
		}
		if err != nil {
			return cmp.Or(lines.flush(), err)
		}
	}

	if truncated {
		defer p.StderrPrintf("more results are available; use --limit 0 to show all\n") // below the table
	}

	switch {
	case p.JSONMode:
		return lines.flush()
	case count == 0 && l.EmptyCommand != "":
		p.StderrPrintf("%s %s\n", l.EmptyMessage, p.FormatCommand("%s", l.EmptyCommand))
		return nil
	case count == 0 && l.EmptyMessage != "":
		p.StderrPrintf("%s\n", l.EmptyMessage)
		return nil
	}
	return table.Flush()
}

// jsonLineWriter writes lines of JSON with few system calls.
type jsonLineWriter struct {
	mu      sync.Mutex
	buf     *bufio.Writer
	encoder *json.Encoder
	timer   *time.Timer // nil unless a flush is pending
}

func newJSONLineWriter(p *Printer) *jsonLineWriter {
	w := &jsonLineWriter{buf: bufio.NewWriterSize(p.Stdout, 64<<10)}
	w.encoder = json.NewEncoder(w.buf)
	w.encoder.SetEscapeHTML(false)
	return w
}

// write encodes v. A job.JSON must be one line, and is written unchanged.
func (w *jsonLineWriter) write(v any) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timer == nil {
		w.timer = time.AfterFunc(jsonFlushDelay, func() { _ = w.flush() }) // buf returns the error again
	}

	if text, ok := v.(job.JSON); ok {
		_, _ = w.buf.Write(text)
		return w.buf.WriteByte('\n')
	}
	return w.encoder.Encode(v)
}

func (w *jsonLineWriter) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = nil
	return w.buf.Flush()
}

// LimitPlusOne returns how many items to request for a ListFormat whose MaxItems is limit. The
// extra item lets Print detect that the list was truncated. A limit of 0 means no limit and is
// returned unchanged.
func LimitPlusOne(limit int) int {
	if limit > 0 {
		return limit + 1
	}
	return 0
}

// SliceSeq converts a slice and an error into an iterator for ListFormat.Print. If err is not nil,
// the iterator yields only that error.
func SliceSeq[T any](items []T, err error) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		if err != nil {
			var zero T
			yield(zero, err)
			return
		}
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
	}
}
