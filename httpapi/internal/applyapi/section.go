package applyapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/internal/text/yamldoc"
)

// section is the text of at most one YAML document. Parsing a file by section limits the memory that
// the parser needs.
type section struct {
	path, text  string
	linesBefore int
}

// splitFile splits a file before each line that starts a document. YAML allows no such line inside a value.
func splitFile(path, text string) iter.Seq[section] {
	return func(yield func(section) bool) {
		var start, end int         // the byte offsets of the current section
		var linesBefore, lines int // the number of lines before each offset
		afterDirective := false

		for line := range strings.Lines(text) {
			isMarker := line == "---" || strings.HasPrefix(line, "---") && strings.ContainsAny(line[3:4], " \t\r\n")
			if isMarker || strings.HasPrefix(line, "%YAML ") {
				if !afterDirective {
					if !yield(section{path, text[start:end], linesBefore}) {
						return
					}
					start, linesBefore = end, lines
				}
				afterDirective = !isMarker
			}
			end += len(line)
			lines++
		}
		yield(section{path, text[start:], linesBefore})
	}
}

// parse returns the document's root, or nil if the section has only comments.
func (s section) parse() (*yaml.Node, error) {
	// An export writes a resource as one line of JSON if it exceeds a limit of the YAML parser.
	line := strings.TrimSpace(strings.TrimPrefix(s.text, "---"))
	var fromLine *yaml.Node
	isOneObject := strings.HasPrefix(line, "{") && !strings.Contains(line, "\n")
	if isOneObject && len(line) <= maxDocumentBytes && json.Valid([]byte(line)) {
		fromLine = fromLargeJSON([]byte(line))
		if fromLine != nil && isLargeJSON(line) {
			return fromLine, nil
		}
	}

	docs, err := readYAML([]byte(s.text))
	switch {
	case err != nil && fromLine != nil:
		return fromLine, nil
	case len(docs) == 0:
		return nil, err
	case len(docs) > 1:
		return nil, errors.New(`separate documents with a "---" line, and end lines with LF or CRLF`)
	}
	return docs[0].Content[0], nil
}

// location returns the position in the file of one of the section's lines.
func (s section) location(line int) string {
	return fmt.Sprintf("%s:%d", s.path, s.linesBefore+max(line, 1))
}

// describe returns the location and message of an error from parse.
func (s section) describe(err error) (location, message string) {
	if e, ok := errors.AsType[*yamldoc.LineError](err); ok {
		return s.location(e.Line), e.Describe(s.linesBefore)
	}
	return s.location(1), err.Error()
}
