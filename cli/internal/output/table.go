package output

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/clipperhouse/displaywidth"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// Table buffers rows and writes them in aligned columns.
//
// On a terminal, Table tries to fit each row on one line. It first drops optional columns, and then
// truncates the widest remaining columns. The first column is never truncated, because users copy
// its IDs and names into other commands.
type Table struct {
	w io.Writer
	// MaxWidth is the maximum width of a row in terminal character cells, or 0 for no limit.
	// NewTable sets it to the width of the terminal.
	MaxWidth int
	// DroppableHeaders lists the headers of the optional columns. If a row is too wide, these
	// columns are dropped in order until the row fits. Other columns are truncated only if that is
	// not enough.
	DroppableHeaders []string
	rows             [][]string

	// widths and droppedColumns keep later rows aligned with those that Flush has written.
	widths, droppedColumns []int
}

// NewTable returns a table that writes to w. The header is optional.
func NewTable(w io.Writer, head ...string) *Table {
	t := &Table{w: w, MaxWidth: TerminalWidth(w)}
	if len(head) > 0 {
		t.rows = append(t.rows, head)
	}
	return t
}

// AddRow adds a row. Each cell is sanitized and put on one line; an empty cell becomes "-".
func (t *Table) AddRow(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		text, isString := c.(string)
		if !isString {
			text = fmt.Sprint(c)
		}
		if strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' }) {
			text = textutil.SingleLine(Sanitize(text))
		}
		if text == "" {
			text = "-"
		}
		texts[i] = text
	}
	for _, i := range t.droppedColumns {
		texts = slices.Delete(texts, i, i+1)
	}
	t.rows = append(t.rows, texts)
}

// ColumnGap is the number of spaces between two columns.
const ColumnGap = 2

// Flush writes the buffered rows. Later rows get the same columns, which only grow wider.
func (t *Table) Flush() error {
	widths := t.columnWidths()
	for _, head := range t.DroppableHeaders {
		if overflowWidth(widths, t.MaxWidth) <= 0 {
			break
		}
		i := slices.Index(t.rows[0], head)
		for rowIndex, row := range t.rows {
			t.rows[rowIndex] = slices.Delete(row, i, i+1)
		}
		widths = slices.Delete(widths, i, i+1)
		t.droppedColumns = append(t.droppedColumns, i)
	}
	t.DroppableHeaders = nil
	t.widths = slices.Clone(widths)
	shrinkColumns(widths, t.MaxWidth)

	var b strings.Builder
	for _, row := range t.rows {
		for i, text := range row {
			if widths[i] < t.widths[i] {
				text = TruncateToWidth(text, widths[i])
			}
			b.WriteString(text)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", widths[i]-displaywidth.String(text)+ColumnGap))
			}
		}
		b.WriteByte('\n')
	}

	t.rows = nil
	_, err := io.WriteString(t.w, b.String())
	return err
}

// columnWidths returns the width of the widest cell in each column.
func (t *Table) columnWidths() []int {
	widths := t.widths
	for _, row := range t.rows {
		for i, text := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], displaywidth.String(text))
		}
	}
	return widths
}

// overflowWidth returns the number of terminal cells by which a table row is too wide. It takes the
// width of each column and the maximum width of the row. If the row fits, the result is zero or
// negative. A maximum of 0 means no limit.
func overflowWidth(widths []int, maxWidth int) int {
	if maxWidth == 0 {
		return 0
	}
	overflow := ColumnGap*(len(widths)-1) - maxWidth
	for _, column := range widths {
		overflow += column
	}
	return overflow
}

// minColumnWidth is the minimum width of a truncated column, in terminal character cells.
const minColumnWidth = 8

// shrinkColumns narrows the widest columns until the row fits in maxWidth. It never narrows the first
// column, and never makes a column narrower than minColumnWidth. The row may therefore still be too
// wide.
func shrinkColumns(widths []int, maxWidth int) {
	if len(widths) < 2 {
		return
	}

	others := widths[1:]
	for {
		over := overflowWidth(widths, maxWidth)
		widest := slices.Max(others)
		if over <= 0 || widest <= minColumnWidth {
			return
		}

		// In each round, shrink the widest column only as far as the second-widest column. This
		// spreads the truncation evenly across the wide columns.
		i := slices.Index(others, widest)
		secondWidest := minColumnWidth
		for j, n := range others {
			if j != i {
				secondWidest = max(secondWidest, n)
			}
		}
		others[i] -= max(1, min(over, widest-secondWidest)) // at least 1, so that a tie does not stop the progress
	}
}

// TruncateToWidth shortens s to the given number of terminal cells. If s had to be shortened, the
// result ends with an ellipsis.
func TruncateToWidth(s string, cells int) string {
	return displaywidth.TruncateString(s, cells, "…")
}
