package agent

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api/job"
)

func TestOutput(t *testing.T) {
	type added struct {
		text string
		more bool
	}
	record := func() (*lineWriter, func(t *testing.T, when string, want ...added)) {
		var got []added
		o := &lineWriter{emitLine: func(text string, more bool) { got = append(got, added{text, more}) }}
		return o, func(t *testing.T, when string, want ...added) {
			t.Helper()
			synctest.Wait()
			o.mu.Lock()
			defer o.mu.Unlock()
			expectEqual(t, when+": lines", len(got), len(want))
			for i := range min(len(got), len(want)) {
				expectEqual(t, when, got[i], want[i])
			}
			got = nil
		}
	}
	write := func(o io.Writer, parts ...string) {
		for _, p := range parts {
			_, _ = io.WriteString(o, p)
		}
	}
	t.Run("lines are reassembled across writes", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			o, want := record()
			write(o, "on", "e\ntwo\r\n\nth", "ree\n")
			want(t, "written", added{"one", false}, added{"two", false}, added{"", false}, added{"three", false})
			expectEqual(t, "timer still running", o.partialFlushTimer != nil, false)
		})
	})
	t.Run("an incomplete line is logged after a second and continued", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			o, want := record()
			write(o, "continue? ")
			want(t, "immediately")
			time.Sleep(partialLineTimeout)
			want(t, "after a second", added{"continue? ", true})
			write(o, "y\nmore\xe2\x82")
			want(t, "after the newline", added{"y", false})
			time.Sleep(partialLineTimeout)
			want(t, "with an incomplete character", added{"more", true})
			write(o, "\xac")
			time.Sleep(partialLineTimeout)
			want(t, "after completing the character", added{"€", true})
			write(o, "\n", "last")
			_ = o.Close()
			want(t, "closed", added{"", false}, added{"last", false})
			time.Sleep(time.Minute)
			want(t, "later")
		})
	})
	t.Run("a redrawn line is logged every few seconds", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			o, want := record()
			for n := range 25 {
				write(o, fmt.Sprint("\r", n))
				time.Sleep(300 * time.Millisecond)
			}
			want(t, "while it changes", added{"3", true}, added{"\r20", true})
			time.Sleep(time.Hour)
			want(t, "when it stalls", added{"\r24", true})
			write(o, "\r25\r", "\nnext\n")
			want(t, "when it ends", added{"\r25", false}, added{"next", false})
		})
	})
	t.Run("a nested progress bar stays one line", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			o, want := record()
			write(o, "\router")
			for n := range 5 {
				write(o, "\n\n", fmt.Sprint("\rinner ", n), cursorUp+cursorUp)
			}
			write(o, "done\nplain"+cursorUp+"\nnext\n")
			want(t, "at its end", added{"\router", false}, added{"", false},
				added{"inner 4" + cursorUp + cursorUp + "done", false}, added{"plain" + cursorUp, false}, added{"next", false})
		})
	})
	t.Run("only repeated carriage returns drop text", func(t *testing.T) {
		for line, logged := range map[string]string{
			"1%\r2%\r3%\r":             "3%",
			"\r1%\r   \rskipped a.jpg": "skipped a.jpg",
			"status 200\r, retrying":   "status 200\r, retrying",
			"plain":                    "plain",
		} {
			synctest.Test(t, func(t *testing.T) {
				o, want := record()
				write(o, strings.Split(line+"\r\n", "")...)
				want(t, "byte by byte", added{logged, false})
				expectEqual(t, "all at once", latestState(line), logged)

				o.keepsRedraws = true
				write(o, line+"\r\n")
				want(t, "for a call", added{line, false})
			})
		}
	})
	t.Run("a long line is split at character boundaries", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			long := "x" + strings.Repeat("äöü€", 20_000)
			lines := extractLogLines(runAndCollectMessages(t, func(_ context.Context, j *Job[job.JSON]) (int, error) {
				o := j.LogWriter("stdout")
				for rest := long; rest != ""; {
					n := min(len(rest), 1000)
					write(o, rest[:n])
					rest = rest[n:]
				}
				return 0, o.Close()
			}))
			var joined strings.Builder
			for i, l := range lines {
				joined.WriteString(l.Text)
				if !utf8.ValidString(l.Text) || len(l.Text) > maxLogLineBytes || l.Continued != (i < len(lines)-1) || l.Level != "stdout" {
					t.Errorf("invalid line %d: %d bytes, continued %v", i, len(l.Text), l.Continued)
				}
			}
			expectEqual(t, "joined", joined.String() == long, true)
		})
	})
}
