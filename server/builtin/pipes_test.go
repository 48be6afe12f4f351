package builtin

import (
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/orrery-io/orrery/internal/sys/supervise"
)

func TestBufferedOutputIsReadAfterDeadline(t *testing.T) {
	t.Parallel()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	_, _ = w.WriteString("the last words")
	_ = w.Close()
	_ = r.SetDeadline(time.Now())
	var got strings.Builder
	if copyOutput(&got, r); got.String() != "the last words" {
		t.Errorf("got %q", got.String())
	}
}

func TestBrokenInputIsNotEndOfFile(t *testing.T) {
	t.Parallel()
	var cmd supervise.Command
	pipes, err := connectStdio(&cmd, iotest.ErrReader(errors.New("the caller disconnected")), io.Discard, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	defer pipes.closeAll()
	_ = cmd.Stdin.SetDeadline(time.Now().Add(200 * time.Millisecond))
	if _, err := cmd.Stdin.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("got %v, want the read to block", err)
	}
}
