package output

import "iter"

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

	count, truncated := 0, false
	for item, err := range items {
		if err != nil {
			if count > 0 && !p.JSONMode {
				_ = table.Flush() // show the results of an interrupted search; err is the error that matters
			}
			return err
		}
		truncated = l.MaxItems > 0 && count == l.MaxItems
		if truncated {
			break
		}

		count++
		if !p.JSONMode {
			table.AddRow(l.RowCells(item)...)
		} else if err := p.PrintJSONLine(item); err != nil {
			return err
		}
	}

	if truncated {
		defer p.NoteMoreResults() // below the table
	}

	switch {
	case p.JSONMode:
		return nil
	case count == 0 && l.EmptyCommand != "":
		p.StderrPrintf("%s %s\n", l.EmptyMessage, p.FormatCommand("%s", l.EmptyCommand))
		return nil
	case count == 0 && l.EmptyMessage != "":
		p.StderrPrintf("%s\n", l.EmptyMessage)
		return nil
	}
	return table.Flush()
}

// NoteMoreResults reports that --limit has cut a list.
func (p *Printer) NoteMoreResults() {
	p.StderrPrintf("more results are available; use --limit 0 to show all\n")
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
