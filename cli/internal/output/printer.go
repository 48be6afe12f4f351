package output

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
)

// Printer writes a command's results to stdout and everything else to stderr.
//
// Printf and the methods built on it do not return write errors. Instead, the Printer records the
// first error, which is reported when the command finishes. A command that streams output
// indefinitely must call Err itself to notice a failed write.
type Printer struct {
	Stdout, Stderr io.Writer
	// JSONMode is set by --json.
	JSONMode bool
	// FormatCommand formats a suggested command. Only lists with an EmptyCommand need it.
	FormatCommand func(format string, args ...any) string

	writeErr atomic.Pointer[error]
}

// Write writes b to stdout. If the write fails, Write passes the error to RecordError as well as
// returning it.
func (p *Printer) Write(b []byte) (int, error) {
	n, err := p.Stdout.Write(b)
	p.RecordError(err)
	return n, err
}

// RecordError records err, so that Err returns it. Only the first error is kept. A nil err is
// ignored.
func (p *Printer) RecordError(err error) {
	if err != nil {
		p.writeErr.CompareAndSwap(nil, &err)
	}
}

// Err returns the first error that kept output from reaching stdout, or nil.
func (p *Printer) Err() error {
	if err := p.writeErr.Load(); err != nil {
		return *err
	}
	return nil
}

// Printf writes to stdout.
func (p *Printer) Printf(format string, args ...any) { fmt.Fprintf(p, format, args...) }

// PrintfUnlessJSON writes a confirmation message to stdout. In JSON mode, it writes nothing, and
// the exit code alone reports success.
func (p *Printer) PrintfUnlessJSON(format string, args ...any) {
	if !p.JSONMode {
		p.Printf(format, args...)
	}
}

// StderrPrintf writes a warning, prompt or other remark to stderr.
func (p *Printer) StderrPrintf(format string, args ...any) {
	fmt.Fprintf(p.Stderr, format, args...)
}

// PrintJSON writes v as an indented JSON document.
func (p *Printer) PrintJSON(v any) error { return p.writeJSON(v, "  ") }

// PrintJSONLine writes v as one line of JSON, for lists and streams.
func (p *Printer) PrintJSONLine(v any) error { return p.writeJSON(v, "") }

func (p *Printer) writeJSON(v any, indent string) error {
	enc := json.NewEncoder(p.Stdout)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", indent)
	return enc.Encode(v)
}

// PrintJSONLines writes each item as one line of JSON.
func PrintJSONLines[T any](p *Printer, items []T) error {
	for _, item := range items {
		if err := p.PrintJSONLine(item); err != nil {
			return err
		}
	}
	return nil
}

// PrintResult reports the result of a change. In JSON mode, it prints v. Otherwise, it prints the
// formatted text.
func (p *Printer) PrintResult(v any, format string, args ...any) error {
	if p.JSONMode {
		return p.PrintJSON(v)
	}
	p.Printf(format, args...)
	return nil
}

// PrintSection writes a heading and indented text. It writes nothing if text is blank.
func (p *Printer) PrintSection(heading, text string) {
	text = strings.TrimSpace(Sanitize(text))
	if text != "" {
		p.Printf("\n%s\n  %s\n", heading, strings.ReplaceAll(text, "\n", "\n  "))
	}
}

// PrintFields writes two aligned columns of names and values. The arguments alternate between a
// name and its value. A pair whose value is empty is omitted, and values are never truncated.
func (p *Printer) PrintFields(pairs ...any) error {
	t := &Table{w: p.Stdout}
	for i := 0; i+1 < len(pairs); i += 2 {
		if text := fmt.Sprint(pairs[i+1]); text != "" {
			t.AddRow(pairs[i], text)
		}
	}
	return t.Flush()
}

// NewTable returns a table that writes to stdout.
func (p *Printer) NewTable(header ...string) *Table { return NewTable(p.Stdout, header...) }
