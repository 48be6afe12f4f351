package output

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
)

// Table aligns columns. Rows appear with end. On a terminal spare columns are left out and
// the widest ones cut so that a line of it holds a row; anywhere else all of the text is
// there. The first column is never cut: it has the ids and names that commands take.
type Table struct {
	w io.Writer
	// Width is that of the terminal in cells; 0 means that nothing is cut.
	Width int
	// OptionalColumns are heads of columns that are left out before any is cut, the first one first.
	OptionalColumns []string
	rows            [][]string
}

func NewTable(w io.Writer, head ...string) *Table {
	t := &Table{w: w, Width: TerminalWidth(w)}
	if len(head) > 0 {
		t.rows = append(t.rows, head)
	}
	return t
}

func (t *Table) AddRow(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		text := strings.Join(strings.Fields(Sanitize(fmt.Sprint(c))), " ")
		if text == "" {
			text = "-"
		}
		texts[i] = text
	}
	t.rows = append(t.rows, texts)
}

// ColumnGap is between two columns, in cells.
const ColumnGap = 2

func (t *Table) Flush() error {
	columns := t.columnWidths()
	for _, head := range t.OptionalColumns {
		if overflowWidth(columns, t.Width) <= 0 {
			break
		}
		i := slices.Index(t.rows[0], head)
		for n, row := range t.rows {
			t.rows[n] = slices.Delete(row, i, i+1)
		}
		columns = slices.Delete(columns, i, i+1)
	}
	shrinkColumns(columns, t.Width)
	var b strings.Builder
	for _, row := range t.rows {
		for i, text := range row {
			text = TruncateToWidth(text, columns[i])
			b.WriteString(text)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", columns[i]-uniseg.StringWidth(text)+ColumnGap))
			}
		}
		b.WriteByte('\n')
	}
	t.rows = nil
	_, err := io.WriteString(t.w, b.String())
	return err
}

// columnWidths are the widths that the texts need, in cells.
func (t *Table) columnWidths() []int {
	var columns []int
	for _, row := range t.rows {
		for i, text := range row {
			if i == len(columns) {
				columns = append(columns, 0)
			}
			columns[i] = max(columns[i], uniseg.StringWidth(text))
		}
	}
	return columns
}

// overflowWidth is by how many cells a row is longer than a line; a width of 0 holds any.
func overflowWidth(columns []int, width int) int {
	if width == 0 {
		return 0
	}
	n := ColumnGap*(len(columns)-1) - width
	for _, column := range columns {
		n += column
	}
	return n
}

// minColumnWidth is the width to which a column is cut at most, in cells.
const minColumnWidth = 8

// shrinkColumns makes the widest columns but the first narrower until all of them fit, or are narrow.
func shrinkColumns(columns []int, width int) {
	if len(columns) < 2 {
		return
	}
	for others := columns[1:]; ; {
		over := overflowWidth(columns, width)
		widest := slices.Max(others)
		if over <= 0 || widest <= minColumnWidth {
			return
		}
		// Down to the next one in width, so that the widest two end alike.
		next := minColumnWidth
		for _, n := range others {
			if n < widest {
				next = max(next, n)
			}
		}
		i := slices.Index(others, widest)
		others[i] -= max(1, min(over, widest-next))
	}
}

// TruncateToWidth shortens a text to so many cells of a terminal, with an ellipsis.
func TruncateToWidth(s string, cells int) string {
	if uniseg.StringWidth(s) <= cells {
		return s
	}
	var b strings.Builder
	for left, state := cells-1, -1; s != ""; {
		var cluster string
		var width int
		cluster, s, width, state = uniseg.FirstGraphemeClusterInString(s, state)
		if left -= width; left < 0 {
			break
		}
		b.WriteString(cluster)
	}
	return b.String() + "…"
}
