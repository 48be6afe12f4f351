package logqueue

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// blockingWriter is a fake log destination. Its writes block until the channel named unblocked is
// closed. If the err field is set, they then return that error.
type blockingWriter struct {
	unblocked chan struct{}
	err       error
	text      bytes.Buffer
}

func (w *blockingWriter) Write(p []byte) (int, error) {
	<-w.unblocked
	if w.err != nil {
		return 0, w.err
	}
	return w.text.Write(p)
}

func TestBlockedDestinationDropsOldestLinesAndReportsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &blockingWriter{unblocked: make(chan struct{})}
		log, q := Wrap(slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelError})))
		start := time.Now()
		const lines = 10_000
		for i := range lines {
			log.With("part", "test").Error("line", "n", i)
		}
		q.Flush()
		q.Flush()
		if waited := time.Since(start); waited != urgentLineWait+flushTimeout {
			t.Errorf("waited %s in total, want urgentLineWait + flushTimeout", waited)
		}
		close(w.unblocked)
		synctest.Wait()
		text, dropped := w.text.String(), q.DroppedLines()
		if written := int64(strings.Count(text, "msg=line")); dropped == 0 || written+dropped != lines {
			t.Errorf("%d lines written and %d dropped, want %d in total", written, dropped, lines)
		}
		if !strings.Contains(text, fmt.Sprintf("dropped=%d\n", dropped)) || !strings.HasSuffix(text, "n=9999\n") {
			t.Error("the report or the newest line is missing")
		}
	})
}

func TestFailedWritesAreReportedAfterRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &blockingWriter{unblocked: make(chan struct{}), err: syscall.EPIPE}
		close(w.unblocked)
		log, q := Wrap(slog.New(slog.NewTextHandler(w, nil)))
		log.Info("lost")
		fmt.Fprintln(q.Writer(w), "lost too")
		w.err = nil
		log.Error("written") // logging an error waits for the write, so no Flush is needed
		if text := w.text.String(); !strings.Contains(text, "written") || !strings.Contains(text, "dropped=2") {
			t.Errorf("got log %q, want the last line and a report of 2 dropped lines", text)
		}
		if _, again := Wrap(log.With("a", 1)); again != q {
			t.Error("Wrap created a second queue for a logger that already has one")
		}
	})
}

func TestOutputMatchesTheWrappedHandlerAfterValuesChange(t *testing.T) {
	opts := &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}}
	for _, newHandler := range []func(*blockingWriter) slog.Handler{
		func(w *blockingWriter) slog.Handler { return slog.NewTextHandler(w, opts) },
		func(w *blockingWriter) slog.Handler { return slog.NewJSONHandler(w, opts) },
	} {
		synctest.Test(t, func(t *testing.T) {
			direct, queued := &blockingWriter{unblocked: make(chan struct{})}, &blockingWriter{unblocked: make(chan struct{})}
			close(direct.unblocked)
			log, q := Wrap(slog.New(newHandler(queued)))
			for _, l := range []*slog.Logger{slog.New(newHandler(direct)), log} {
				names := []string{"a", "b"}
				l.Info("first")
				l.WithGroup("g").Info("second", "error", errors.New("no"), "nil", nil, "level", slog.LevelWarn, slog.Group("in", "names", names))
				names[0] = "changed"
			}
			close(queued.unblocked)
			q.Flush()
			if got, want := queued.text.String(), direct.text.String(); got != want {
				t.Errorf("got\n%swant\n%s", got, want)
			}
		})
	}
}
