package cli

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/rivo/uniseg"
	"golang.org/x/sys/unix"
)

// table aligns columns. Rows appear with end. On a terminal spare columns are left out and
// the widest ones cut so that a line of it holds a row; anywhere else all of the text is
// there. The first column is never cut: it has the ids and names that commands take.
type table struct {
	w io.Writer
	// width is that of the terminal in cells; 0 means that nothing is cut.
	width int
	// optionalColumns are heads of columns that are left out before any is cut, the first one first.
	optionalColumns []string
	rows            [][]string
}

func newTable(w io.Writer, head ...string) *table {
	t := &table{w: w, width: terminalWidth(w)}
	if len(head) > 0 {
		t.rows = append(t.rows, head)
	}
	return t
}

func (t *table) addRow(cells ...any) {
	texts := make([]string, len(cells))
	for i, c := range cells {
		text := strings.Join(strings.Fields(sanitize(fmt.Sprint(c))), " ")
		if text == "" {
			text = "-"
		}
		texts[i] = text
	}
	t.rows = append(t.rows, texts)
}

// columnGap is between two columns, in cells.
const columnGap = 2

func (t *table) flush() error {
	columns := t.columnWidths()
	for _, head := range t.optionalColumns {
		if overflowWidth(columns, t.width) <= 0 {
			break
		}
		i := slices.Index(t.rows[0], head)
		for n, row := range t.rows {
			t.rows[n] = slices.Delete(row, i, i+1)
		}
		columns = slices.Delete(columns, i, i+1)
	}
	shrinkColumns(columns, t.width)
	var b strings.Builder
	for _, row := range t.rows {
		for i, text := range row {
			text = truncateToWidth(text, columns[i])
			b.WriteString(text)
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", columns[i]-uniseg.StringWidth(text)+columnGap))
			}
		}
		b.WriteByte('\n')
	}
	t.rows = nil
	_, err := io.WriteString(t.w, b.String())
	return err
}

// columnWidths are the widths that the texts need, in cells.
func (t *table) columnWidths() []int {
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
	n := columnGap*(len(columns)-1) - width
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

// truncateToWidth shortens a text to so many cells of a terminal, with an ellipsis.
func truncateToWidth(s string, cells int) string {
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

// terminalWidth is how many cells a line of a terminal has, 0 for anything else.
func terminalWidth(w io.Writer) int {
	f, ok := w.(*os.File)
	if !ok {
		return 0
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return int(size.Col)
}

// printFields writes "name  value" pairs, aligned, and nothing of them cut; empty values are
// left out.
func printFields(w io.Writer, pairs ...any) error {
	t := newTable(w)
	t.width = 0
	for i := 0; i+1 < len(pairs); i += 2 {
		if text := fmt.Sprint(pairs[i+1]); text != "" {
			t.addRow(pairs[i], text)
		}
	}
	return t.flush()
}
