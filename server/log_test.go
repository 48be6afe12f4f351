package server

import (
	"context"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// TestEmbeddedNodeWithBlockedHandler also checks a backup that is staged on the data disk.
func TestEmbeddedNodeWithBlockedHandler(t *testing.T) {
	t.Parallel()
	r, w := io.Pipe() // never read
	defer r.Close()
	s, err := New(Config{
		Data: newDataDir(t), HTTP: "127.0.0.1:0",
		Log: slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{Level: slog.LevelDebug})),
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	stopped := make(chan error, 1)
	go func() { stopped <- s.Run(ctx) }()
	select {
	case <-s.Ready():
	case <-time.After(testTimeout):
		t.Fatal("the node did not become ready")
	}
	if _, err := newClient(t, s.URL()).Submit(timeoutContext(t), api.Submission{Type: "echo"}); err != nil {
		t.Error(err)
	}
	t.Run("backup to another file system", func(t *testing.T) {
		dir, err := os.MkdirTemp("/dev/shm", "orrery") //nolint:usetesting // it must be another file system
		if err != nil {
			t.Skipf("needs /dev/shm as a second file system: %v", err)
		}
		defer os.RemoveAll(dir)
		path := filepath.Join(dir, "backup.db")
		if _, err := s.backups.Write(ctx, path, time.Now()); err != nil {
			t.Fatal(err)
		}
		if _, err := fsm.CheckBackup(ctx, path); err != nil {
			t.Error(err)
		}
		if left, _ := os.ReadDir(s.data.Join(datadir.ScratchDir)); len(left) > 0 {
			t.Errorf("left on the data disk: %v", left)
		}
	})
	stop()
	select {
	case err := <-stopped:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(testTimeout):
		t.Fatal("the node did not stop")
	}
}
