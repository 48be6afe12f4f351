package bundle

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// maxLogBytes is how much is read from the end of a log file.
const maxLogBytes = 8 << 20

var (
	logAttributes = strings.Fields("node member leader cluster term index schema count bytes duration part draining suppressed job_id batch_id run_id fence")
	// At these levels, a node's messages are constants. Debug messages include text from libraries.
	logLevels = []string{"INFO", "WARN", "ERROR"}

	textAttribute = regexp.MustCompile(`([^ ="]+)=("(?:[^"\\]|\\.)*"|\S*)`)
	// stackLine matches the start of a goroutine, or a frame's package, file and line, in a Go stack trace.
	stackLine = regexp.MustCompile(`^(goroutine \d+) .*:$|^\t(?:\S*/)?([\w.@-]+/\w+\.go:\d+)(?: |$)`)
)

// AddLog adds the end of a node's log, which may be in text or JSON format. The number identifies the
// log in the archive.
func (b *Bundle) AddLog(number int, path string) error {
	data, err := readTail(path)
	if err != nil {
		return err
	}

	filtered, kept := filterLog(string(data))
	if kept == 0 {
		return errors.New("the file contains no log records of a node")
	}
	b.files = append(b.files, file{name: fmt.Sprintf("log-%d.txt", number), data: filtered})
	return nil
}

func readTail(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, errors.New("not a regular file")
	}

	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	start := max(0, info.Size()-maxLogBytes)
	data, err := io.ReadAll(io.NewSectionReader(f, start, maxLogBytes))
	if start > 0 {
		_, data, _ = bytes.Cut(data, []byte("\n")) // the first line may start inside a value
	}
	return data, err
}

// filterLog returns the allowed parts of a log, and the number of lines that they come from.
func filterLog(log string) (allowed []byte, kept int) {
	dropped := 0
	for line := range strings.Lines(log) {
		if filtered := filterLogLine(strings.TrimRight(line, "\r\n")); filtered != "" {
			allowed = fmt.Appendln(allowed, filtered)
			kept++
		} else {
			dropped++
		}
	}
	return fmt.Appendf(allowed, "lines omitted: %d\n", dropped), kept
}

func filterLogLine(line string) string {
	if match := stackLine.FindStringSubmatch(line); match != nil {
		return match[1] + match[2]
	}

	record := parseRecord(line)
	if record["time"] == "" || !slices.Contains(logLevels, record["level"]) {
		return ""
	}

	var text strings.Builder
	fmt.Fprintf(&text, "%s %s %q", record["time"], record["level"], record["msg"])
	for _, key := range slices.Sorted(maps.Keys(record)) {
		if slices.Contains(logAttributes, key) {
			fmt.Fprintf(&text, " %s=%q", key, record[key])
		}
	}
	return text.String()
}

// parseRecord returns the attributes of a line that slog wrote, or none for any other line.
func parseRecord(line string) map[string]string {
	record := map[string]string{}
	add := func(key, value string) {
		if unquoted, err := strconv.Unquote(value); err == nil {
			value = unquoted
		}
		if _, ok := record[key]; !ok {
			record[key] = value
		}
	}

	if strings.HasPrefix(line, "time=") {
		for _, match := range textAttribute.FindAllStringSubmatch(line, -1) {
			key, value := match[1], match[2]
			if _, err := strconv.Unquote(value); err != nil && strings.HasPrefix(value, `"`) {
				break // the line was truncated, and the rest of it is inside this value
			}
			add(key, value)
		}
		return record
	}

	var object map[string]json.RawMessage
	if json.Unmarshal([]byte(line), &object) == nil {
		for key, value := range object {
			add(key, string(value))
		}
	}
	return record
}
