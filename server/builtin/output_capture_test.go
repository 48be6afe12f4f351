package builtin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api/job"
)

// closeRecorder is a log writer that records whether it was closed.
type closeRecorder struct {
	strings.Builder

	closed bool
}

// Close implements io.Closer.
func (r *closeRecorder) Close() error {
	r.closed = true
	return nil
}

func TestOutputCapture(t *testing.T) {
	t.Parallel()
	write := func(maxBytes int, parts ...string) (s *outputCapture, log *closeRecorder) {
		log = new(closeRecorder)
		s = newOutputCapture(maxBytes, log)
		for _, p := range parts {
			if n, err := s.Write([]byte(p)); n != len(p) || err != nil {
				t.Fatalf("Write: %d, %v", n, err)
			}
		}
		s.flush()
		return s, log
	}
	t.Run("everything goes to the log", func(t *testing.T) {
		s, log := write(10, "one\ntw", "o\n", "", "\nlast")
		if got := log.String(); got != "one\ntwo\n\nlast" || !log.closed {
			t.Errorf("unexpected log %q, closed %v", got, log.closed)
		}
		if got := s.truncatedText(1000); got != "one\nt\n[… 3 bytes omitted …]\n\nlast" {
			t.Errorf("unexpected truncated text %q", got)
		}
	})
	t.Run("truncation keeps the head and tail and adds a note", func(t *testing.T) {
		for _, step := range []int{1, 7, 10_000} {
			var all strings.Builder
			for i := range 2000 {
				fmt.Fprintf(&all, "%04d\n", i)
			}
			var parts []string
			for s := all.String(); s != ""; {
				n := min(step, len(s))
				parts, s = append(parts, s[:n]), s[n:]
			}
			s, _ := write(100, parts...)
			got := s.truncatedText(100)
			if !strings.HasPrefix(got, "0000\n0001\n") || !strings.HasSuffix(got, "1998\n1999\n") || !strings.Contains(got, "[… 9900 bytes omitted …]") {
				t.Errorf("with writes of %d bytes, got %q", step, got)
			}
			if got := s.truncatedText(20); !strings.HasPrefix(got, "0000\n0001\n\n[… 9980") || !strings.HasSuffix(got, "1998\n1999\n") {
				t.Errorf("with a limit of 20 bytes, got %q", got)
			}
			if got := s.lastLines(); !strings.HasSuffix(got, "1998\n1999") || !strings.HasPrefix(got, "…") {
				t.Errorf("unexpected last lines %q", got)
			}
		}
	})
	t.Run("characters are not split", func(t *testing.T) {
		for maxBytes := 20; maxBytes < 30; maxBytes++ {
			s, _ := write(maxBytes, strings.Repeat("ä€", 100))
			for _, got := range []string{s.truncatedText(maxBytes), s.truncatedText(maxBytes - 7)} {
				if strings.ContainsRune(got, '\uFFFD') || strings.Count(got, "omitted") != 1 {
					t.Errorf("with a limit of %d bytes, got %q", maxBytes, got)
				}
			}
		}
	})
	t.Run("output that fits exactly is not truncated", func(t *testing.T) {
		s, _ := write(10, "0123456789")
		if got := s.truncatedText(10); got != "0123456789" {
			t.Errorf("got %q", got)
		}
	})
	t.Run("a result has stdout only if it is complete", func(t *testing.T) {
		empty, _ := write(job.MaxPayloadBytes)
		for lines, want := range map[int]string{0: `"stdout":`, 100_000: `"stdout":`, 140_000: `"stdout_truncated":`, 900_000: `"stdout_truncated":`} {
			s, _ := write(job.MaxPayloadBytes, strings.Repeat("123456\n", lines))
			b, err := execResult{}.encodeToFit(job.MaxPayloadBytes, s, empty)
			if got := string(b); err != nil || len(b) > job.MaxPayloadBytes || !strings.Contains(got, want) || strings.Count(got, `"stdout`) != 1 {
				t.Errorf("%d lines: got %.60s and error %v, want only the field %s", lines, got, err, want)
			}
		}
	})
	t.Run("output that grows when encoded is truncated further", func(t *testing.T) {
		s, _ := write(256<<10, strings.Repeat("\x01", 300<<10))
		b, err := execResult{}.encodeToFit(256<<10, s, s)
		if err != nil || len(b) > job.MaxPayloadBytes || !strings.Contains(string(b), "bytes omitted") {
			t.Errorf("got %d bytes and error %v, want a truncated result", len(b), err)
		}
	})
}
