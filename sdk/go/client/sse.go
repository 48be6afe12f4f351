package client

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
)

// maxSSEEventBytes is the maximum total size of the lines of one server-sent event. The limit must
// leave room for the largest event that a node sends, which contains a job with its payload and
// result.
const maxSSEEventBytes = 8 << 20

var errEventTooLong = fmt.Errorf("a server-sent event is longer than %d bytes", maxSSEEventBytes)

// sseEvent is a server-sent event.
type sseEvent struct {
	// ID is the most recent event ID in the stream. If this event has no ID of its own, it inherits
	// the ID of an earlier event.
	ID string
	// Name is the event type. The default is "message".
	Name string
	// Data holds the event's data lines, joined by newlines.
	Data []byte
}

// sseReader parses a text/event-stream as specified in section 9.2.6 of the HTML standard. Lines
// end in LF, CR or CRLF. It ignores comments, unknown fields, events without data, and an
// incomplete event at the end of the stream.
type sseReader struct {
	r *bufio.Reader
	// lastEventID is the most recent event ID in the stream. It is updated once the whole event has
	// been received. This includes events without data, which Next does not return.
	lastEventID   string
	maxEventBytes int
	// afterCR is true if the previous byte was a CR. If the next byte is an LF, the two bytes count
	// as one line ending.
	afterCR    bool
	checkedBOM bool
	lineBuf    []byte
}

func newSSEReader(r io.Reader) *sseReader {
	return &sseReader{r: bufio.NewReaderSize(r, 32<<10), maxEventBytes: maxSSEEventBytes}
}

// Next returns the next event. It returns io.EOF at the end of the stream.
func (s *sseReader) Next() (sseEvent, error) {
	event := sseEvent{}
	hasData := false
	size := 0
	id := s.lastEventID
	for {
		line, err := s.readLine()
		if err != nil {
			return sseEvent{}, err
		}
		size += len(line)
		if size > s.maxEventBytes {
			return sseEvent{}, errEventTooLong
		}

		// A blank line ends an event.
		if len(line) == 0 {
			s.lastEventID = id
			if !hasData {
				event.Name = ""
				size = 0
				continue
			}
			event.ID = s.lastEventID
			if event.Name == "" {
				event.Name = "message"
			}
			return event, nil
		}

		field, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimPrefix(value, []byte(" "))
		switch string(field) {
		case "data":
			if hasData {
				event.Data = append(event.Data, '\n')
			}
			event.Data = append(event.Data, value...)
			hasData = true
		case "event":
			event.Name = strings.Clone(string(value))
		case "id":
			if !bytes.ContainsRune(value, 0) {
				id = string(value)
			}
		}
	}
}

// readLine returns the next line without its line ending. The slice is valid until the next call.
func (s *sseReader) readLine() ([]byte, error) {
	s.lineBuf = s.lineBuf[:0]
	for {
		b, err := s.r.ReadByte()
		if err != nil {
			if errors.Is(err, io.EOF) && len(s.lineBuf) > 0 {
				return nil, io.ErrUnexpectedEOF
			}
			return nil, err
		}

		completesCRLF := b == '\n' && s.afterCR
		s.afterCR = b == '\r'
		switch {
		case completesCRLF:
			continue
		case b == '\n' || b == '\r':
			if !s.checkedBOM {
				s.checkedBOM = true
				s.lineBuf = bytes.TrimPrefix(s.lineBuf, []byte("\ufeff"))
			}
			return s.lineBuf, nil
		case len(s.lineBuf) >= s.maxEventBytes:
			return nil, errEventTooLong
		}
		s.lineBuf = append(s.lineBuf, b)
	}
}
