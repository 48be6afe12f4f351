package errorline

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

const (
	maxErrorBytes       = 1 << 10
	maxContextLines     = 10
	maxContextLineBytes = 500
	// maxCandidates limits how far back the search goes. A program that printed more than this many
	// lines after an error has probably recovered from it.
	maxCandidates = 25
)

// Report describes the end of a program's output.
type Report struct {
	// Error is the line that best explains the failure, or "" if the output has only noise and warnings.
	Error string
	// IsGuess is set if Error is merely the last line, and does not read like an error.
	IsGuess bool
	// Context holds the last lines of stderr, without Error, stack frames and progress meters.
	Context []string
}

// Find examines the ends of a program's two output streams, which must be valid UTF-8.
func Find(stdout, stderr string) Report {
	lines := parse(stderr)
	lead := best(lines)
	if fromStdout := best(parse(stdout)); lead.rank < likely && fromStdout.rank > lead.rank {
		lead = fromStdout
	}

	report := Report{Error: truncate(lead.text, maxErrorBytes), IsGuess: lead.rank <= plain}
	lines = slices.DeleteFunc(lines, func(l line) bool { return l.text == lead.text })
	for _, l := range sliceutil.Last(lines, maxContextLines) {
		report.Context = append(report.Context, truncate(l.text, maxContextLineBytes))
	}
	return report
}

// best returns the last line of the highest rank, or the zero line if none can be the error.
func best(lines []line) (found line) {
	candidates := 0
	for _, l := range slices.Backward(lines) {
		if l.rank < plain {
			continue
		}
		if l.rank > found.rank {
			found = l
		}
		candidates++
		if candidates == maxCandidates {
			break
		}
	}
	return found
}

type line struct {
	text string
	rank rank
}

// parse ranks the lines of a stream, and drops the noise.
func parse(output string) (lines []line) {
	var ranker ranker
	texts := strings.Split(colorCode().ReplaceAllString(output, ""), "\n")
	for i, text := range texts {
		var next string
		if i+1 < len(texts) {
			next = texts[i+1]
		}

		text = strings.TrimRight(text, " \t\r")
		overwritten := strings.LastIndexByte(text, '\r') + 1
		text = text[overwritten:]
		l := line{text: strings.TrimSpace(text), rank: ranker.rank(text, next)}
		if overwritten > 0 {
			l.text = "…" + l.text
		}

		last := len(lines) - 1
		switch {
		case l.rank == noise: // dropped
		case last >= 0 && lines[last].isHeading() && l.rank < certain:
			lines[last].text += " " + l.text
		default:
			lines = append(lines, l)
		}
	}
	return lines
}

// isHeading reports whether the line announces an error that is on the next line.
func (l line) isHeading() bool { return l.rank >= likely && strings.HasSuffix(l.text, ":") }

func truncate(s string, maxBytes int) string {
	if len(s) <= maxBytes {
		return s
	}
	return textutil.ValidUTF8Prefix(s, maxBytes-len("…")) + "…"
}
