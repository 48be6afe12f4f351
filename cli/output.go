package cli

// How commands speak:
//
//   - What was asked for goes to stdout; everything else (errors, hints, questions,
//     progress, "there is more") to stderr. So a pipe gets what it wants.
//   - For people: a table with a head in capitals and aligned columns, ages short
//     and relative (12s, 5m, 3h, 2d), "-" for what is not there. Messages are
//     sentences in lower case without a final stop.
//   - For scripts, with --json: one thing is one indented document; a list or a
//     stream is one document per line (NDJSON). The fields are those of the API.
//     Nothing else is written to stdout.
//   - An error is "orrery: what is wrong", then "hint: what to do next".
//   - Text that came from elsewhere is shown without control characters, so that
//     it can't play with the terminal.
//   - No colours.

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"golang.org/x/sys/unix"
)

// printJSON writes one thing as JSON.
func (a *app) printJSON(v any) error {
	enc := json.NewEncoder(a.out)
	enc.SetEscapeHTML(false)
	enc.SetIndent("", "  ")
	return enc.Encode(v)
}

// printJSONLine writes one thing of a list as JSON.
func (a *app) printJSONLine(v any) error {
	enc := json.NewEncoder(a.out)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// printJSONLines writes a whole list as JSON.
func printJSONLines[T any](a *app, items []T) error {
	for i := range items {
		if err := a.printJSONLine(items[i]); err != nil {
			return err
		}
	}
	return nil
}

// printf writes to stdout. What could not be written makes the command fail in the end;
// what goes on for long asks unwritten itself.
func (a *app) printf(format string, args ...any) {
	if _, err := fmt.Fprintf(a.out, format, args...); err != nil {
		a.writeErr.CompareAndSwap(nil, &err)
	}
}

// helpWriter writes to stdout what the library says, such as help, and does as printf when
// it can't.
type helpWriter struct{ a *app }

func (w helpWriter) Write(b []byte) (int, error) {
	n, err := w.a.out.Write(b)
	if err != nil {
		w.a.writeErr.CompareAndSwap(nil, &err)
	}
	return n, err
}

// outputError is why some of what was asked for didn't reach stdout; nil when all did.
func (a *app) outputError() error {
	if err := a.writeErr.Load(); err != nil {
		return *err
	}
	return nil
}

// notef writes a remark to stderr.
func (a *app) notef(format string, args ...any) {
	fmt.Fprint(a.err, a.rewriteHint(fmt.Sprintf(format, args...)))
}

// rewriteHint has an advice name commands instead of requests, and these work in the namespace of
// the flag. One of the environment is there for them as well.
func (a *app) rewriteHint(text string) string {
	text = rewriteRequestsAsCommands(text)
	if a.namespace == "" {
		return text
	}
	var pairs []string
	for _, name := range []string{"job", "batch", "schedule", "queue", "type", "dead", "operation", "limit", "agents"} {
		pairs = append(pairs, "`orrery "+name+" ", "`orrery --namespace "+a.namespace+" "+name+" ")
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// sanitize replaces control characters but the line end and the tab.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r != '\n' && r != '\t' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			return '·'
		}
		return r
	}, strings.ToValidUTF8(s, "·"))
}

// truncate shortens s to n runes.
func truncate(s string, n int) string {
	s = strings.Join(strings.Fields(s), " ")
	r := []rune(s)
	if len(r) <= n {
		return s
	}
	return string(r[:n-1]) + "…"
}

// formatAge is the short form of how long ago t was: 12s, 5m, 3h, 2d; "in 5m" when it is
// still to come; "" when it is unset. A clock that is a little ahead reads as 0s.
func formatAge(t job.Time, now time.Time) string {
	if t == 0 {
		return ""
	}
	d := job.TimeOf(now).Sub(t)
	if d < -2*job.Second {
		return "in " + (-d).Short()
	}
	return max(d, 0).Short()
}

// formatElapsed is a measured length of time: 12ms, 1.2s, 1m32s.
func formatElapsed(d time.Duration) string {
	switch {
	case d < 0:
		return "0ms"
	case d < time.Second:
		return fmt.Sprintf("%dms", d.Milliseconds())
	case d < time.Minute:
		return strings.Replace(fmt.Sprintf("%.1fs", d.Seconds()), ".0s", "s", 1)
	}
	return d.Round(time.Second).String()
}

// indentJSON indents JSON for people; what is not JSON comes back as it is.
func indentJSON(j job.JSON) string {
	var b bytes.Buffer
	if json.Indent(&b, j, "", "  ") != nil {
		return string(j)
	}
	return b.String()
}

// formatBytes is a size for people: 640 kB, 1.2 GB.
func formatBytes(n int64) string {
	const units = "kMGTPE"
	if n < 1000 {
		return fmt.Sprintf("%d B", n)
	}
	f, unit := float64(n), -1
	for f >= 1000 && unit < len(units)-1 {
		f /= 1000
		unit++
	}
	digits := 0
	if f < 10 {
		digits = 1
	}
	return fmt.Sprintf("%.*f %cB", digits, f, units[unit])
}

// pluralize is "1 job", "3 jobs".
func pluralize[N ~int | ~int64](n N, noun string) string {
	if n == 1 {
		return fmt.Sprintf("%d %s", n, noun)
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// isTerminal reports whether a person sees, or types at, the other end. Only a terminal
// has a size; /dev/null and others are character devices, too.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	_, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	return err == nil
}
