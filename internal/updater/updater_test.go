//go:build unix

package updater

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// writeVersionScript writes a shell script that stands in for one version of the program. The
// script appends the given name to the file named by $1, and then runs the given commands.
func writeVersionScript(t *testing.T, file, name, script string) {
	t.Helper()
	if err := os.WriteFile(file, []byte("#!/bin/sh\necho "+name+" >>\"$1\"\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
}

// readyAndWaitScript reports ready and then waits for the stop request.
const readyAndWaitScript = "echo ready >&4; read word <&3"

func TestUpdate(t *testing.T) {
	for _, tt := range []struct{ name, does, want, runs string }{
		{"working version is kept", readyAndWaitScript, "old new", "new"},
		{"crashing version is rolled back", "exit 3", "old new old", "old"},
		{"version that never becomes ready is rolled back", "sleep 1000", "old new old", "old"},
		{"invalid executable is rolled back", "", "old old", "old"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			file, log := filepath.Join(dir, "program"), filepath.Join(dir, "log")
			// The old version requests an update on its first run.
			writeVersionScript(t, file, "old", `[ -e "$1.asked" ] || { touch "$1.asked"; echo update >&4; }`+"\n"+readyAndWaitScript)
			writeVersionScript(t, NextVersionPath(file), "new", tt.does)
			if tt.does == "" {
				if err := os.WriteFile(NextVersionPath(file), []byte("\x7fELF"), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			// Write all scripts before any subtest forks. A child that inherits a script's writable
			// descriptor makes executing that script fail with ETXTBSY.
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				_, err := Run(ctx, Config{ExecutablePath: file, Args: []string{log}, ReadyTimeout: 2 * time.Second, Log: slog.New(slog.DiscardHandler)})
				ended <- err
			}()
			names := func() string {
				b, _ := os.ReadFile(log)
				return strings.Join(strings.Fields(string(b)), " ")
			}
			for end := time.Now().Add(30 * time.Second); names() != tt.want; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("ran %q, want %q", names(), tt.want)
				}
			}
			for end := time.Now().Add(30 * time.Second); ; time.Sleep(10 * time.Millisecond) {
				if _, err := os.Stat(previousVersionPath(file)); err != nil {
					break
				}
				if time.Now().After(end) {
					t.Fatal("timed out waiting for the rollback copy to be removed")
				}
			}
			cancel()
			if err := <-ended; err != nil {
				t.Error(err)
			}
			if b, err := os.ReadFile(file); err != nil || !strings.Contains(string(b), "echo "+tt.runs+" ") {
				t.Errorf("the wrong version is installed: got %s, %v", b, err)
			}
			if _, err := os.Stat(RejectedVersionPath(file)); (err == nil) != (tt.runs == "old") {
				t.Errorf("stat of the rejected version: got %v, want the file to exist only after a rollback", err)
			}
		})
	}
}

func TestRunEndsWithTheProgram(t *testing.T) {
	file := filepath.Join(t.TempDir(), "program")
	writeVersionScript(t, file, "x", "exit 7")
	if code, err := Run(t.Context(), Config{ExecutablePath: file, Args: []string{os.DevNull}}); code != 7 || err != nil {
		t.Errorf("got %d, %v; want exit code 7", code, err)
	}
}

func TestRestart(t *testing.T) {
	file, log := filepath.Join(t.TempDir(), "program"), filepath.Join(t.TempDir(), "log")
	writeVersionScript(t, file, "x", `[ -e "$1.asked" ] && exit 7; touch "$1.asked"; echo restart >&4`)
	if code, err := Run(t.Context(), Config{ExecutablePath: file, Args: []string{log}}); code != 7 || err != nil {
		t.Errorf("got %d, %v; want exit code 7", code, err)
	}
	if b, err := os.ReadFile(log); string(b) != "x\nx\n" {
		t.Errorf("got log %q, %v; want two runs", b, err)
	}
}
