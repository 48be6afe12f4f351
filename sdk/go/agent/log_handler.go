package agent

import (
	"strconv"
	"strings"
)

// recordWriter adds the records of a slog.TextHandler to a job's log. The log has its own fields for the time and
// the level, so a line holds only the unquoted message and the attributes.
type recordWriter struct{ job *RawJob }

// Write logs one record, which has the form `time=… level=WARN msg="too slow" key=value`.
func (w recordWriter) Write(record []byte) (int, error) {
	header, text, _ := strings.Cut(string(record), " msg=")
	_, level, _ := strings.Cut(header, "level=")
	level, _, _ = strings.Cut(level, "+") // a custom level, such as INFO+2
	if quoted, err := strconv.QuotedPrefix(text); err == nil && text[0] == '"' {
		message, _ := strconv.Unquote(quoted)
		text = message + text[len(quoted):]
	}
	w.job.LogLine(strings.ToLower(level), text)
	return len(record), nil
}
