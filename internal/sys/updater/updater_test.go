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

// versionScript returns a shell script that stands in for one version of the program. The
// script appends the given name to the file named by $1, and then runs the given commands.
func versionScript(name, script string) string {
	return "#!/bin/sh\necho " + name + " >>\"$1\"\n" + script + "\n"
}

func writeExecutable(t *testing.T, file, content string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(content), 0o755); err != nil {
		t.Fatal(err)
	}
}

// readyAndWaitScript reports ready and then waits for the stop request.
const readyAndWaitScript = "echo ready >&4; read word <&3"

func TestUpdate(t *testing.T) {
	for _, tt := range []struct {
		name, executable, want, runs string
		readyTimeout                 time.Duration
	}{
		{"working version is kept", versionScript("new", readyAndWaitScript), "old new", "new", time.Hour},
		{"crashing version is rolled back", versionScript("new", "exit 3"), "old new old", "old", time.Hour},
		{"version that never becomes ready is rolled back", "#!/bin/sh\nexec sleep 1000", "old old", "old", time.Millisecond},
		{"invalid executable is rolled back", "\x7fELF", "old old", "old", time.Hour},
	} {
		t.Run(tt.name, func(t *testing.T) {
			dir := t.TempDir()
			file, log := filepath.Join(dir, "program"), filepath.Join(dir, "log")
			// The old version requests an update on its first run.
			writeExecutable(t, file, versionScript("old", `[ -e "$1.asked" ] || { touch "$1.asked"; echo update >&4; }`+"\n"+readyAndWaitScript))
			writeExecutable(t, NextVersionPath(file), tt.executable)
			// Write all scripts before any subtest forks. A child that inherits a script's writable
			// descriptor makes executing that script fail with ETXTBSY.
			t.Parallel()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				_, err := Run(ctx, Config{ExecutablePath: file, Args: []string{log}, ReadyTimeout: tt.readyTimeout, Log: slog.New(slog.DiscardHandler)})
				ended <- err
			}()
			names := func() string {
				b, _ := os.ReadFile(log)
				return strings.Join(strings.Fields(string(b)), " ")
			}
			for end := time.Now().Add(time.Minute); names() != tt.want; time.Sleep(10 * time.Millisecond) {
				if time.Now().After(end) {
					t.Fatalf("ran %q, want %q", names(), tt.want)
				}
			}
			for end := time.Now().Add(time.Minute); ; time.Sleep(10 * time.Millisecond) {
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
	writeExecutable(t, file, versionScript("x", "exit 7"))
	if code, err := Run(t.Context(), Config{ExecutablePath: file, Args: []string{os.DevNull}}); code != 7 || err != nil {
		t.Errorf("got %d, %v; want exit code 7", code, err)
	}
}

func TestRestart(t *testing.T) {
	file, log := filepath.Join(t.TempDir(), "program"), filepath.Join(t.TempDir(), "log")
	writeExecutable(t, file, versionScript("x", `[ -e "$1.asked" ] && exit 7; touch "$1.asked"; echo restart >&4`))
	if code, err := Run(t.Context(), Config{ExecutablePath: file, Args: []string{log}}); code != 7 || err != nil {
		t.Errorf("got %d, %v; want exit code 7", code, err)
	}
	if b, err := os.ReadFile(log); string(b) != "x\nx\n" {
		t.Errorf("got log %q, %v; want two runs", b, err)
	}
}
