package raftlog

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// TestRepeatedMessagesAreSuppressed simulates the errors that Raft logs while two nodes are down
// for an hour, and checks that repeats are suppressed.
func TestRepeatedMessagesAreSuppressed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		log := New(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: slog.LevelInfo}))).With("node", "n1")
		for range 3600 * 4 {
			for _, id := range []raft.ServerID{"n2", "n3"} {
				log.Error("failed to heartbeat to", "peer", id, "error", errors.New("gone"))
			}
			log.Info("election won")
			time.Sleep(time.Second / 4)
		}
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		if len(lines) != 2*3600/30 {
			t.Errorf("got %d lines in an hour, want one per peer every 30s", len(lines))
		}
		if first := lines[0]; !strings.Contains(first, "level=WARN") || !strings.Contains(first, "peer=n2") {
			t.Errorf("first line = %s, want a warning about n2 ", first)
		}
		if last := lines[len(lines)-1]; !strings.Contains(last, "peer=n3") {
			t.Errorf("last line = %s, want a line about n3", last)
		}
		out.Reset()
		log.Error("failed to append to logs", "error", hclog.Fmt("disk %s", "full"))
		if got := out.String(); !strings.Contains(got, "level=ERROR") || !strings.Contains(got, "disk full") {
			t.Errorf("a local error was logged as %s, want level ERROR and the formatted argument", got)
		}
	})
}
