package filewatch

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRestart(t *testing.T) {
	for name, test := range map[string]func(*fixture){
		"only new and changed files are reported": func(f *fixture) {
			f.write("changed", 1)
			f.expect(3*settle, "changed 1 false")
			f.stop()
			f.write("changed", 2)
			f.write("new", 1)
			f.start()
			f.expect(3*settle, "changed 2 true, new 1 true")
			f.restart()
			f.expect(3*settle, "")
		},
		"an undelivered event is reported": func(f *fixture) {
			f.setEmitError(errors.New("unreachable"))
			f.write("new", 1)
			f.expect(3*settle, "")
			f.restart()
			f.setEmitError(nil)
			f.expect(3*settle, "new 1 true")
		},
		"a file that was moved out and back is reported": func(f *fixture) {
			f.check(os.Rename(f.path("old"), f.path("../old")))
			f.expect(settle, "")
			f.stop()
			f.check(os.Rename(f.path("../old"), f.path("old")))
			f.start()
			f.expect(3*settle, "old 1 true")
		},
		"an interrupted scan removes nothing": func(f *fixture) {
			f.stop()
			w, err := New(Config{Dir: f.dir, Settle: settle, StateFile: f.stateFile(), Emit: f.emit, Log: slog.New(slog.DiscardHandler)})
			f.check(err)
			cancelled, cancel := context.WithCancel(f.t.Context())
			cancel()
			w.Run(cancelled)
			f.start()
			f.expect(3*settle, "")
		},
		"a damaged state file is replaced": func(f *fixture) {
			f.check(os.WriteFile(f.stateFile(), []byte(`{"path":"ol`), 0o600))
			f.restart()
			f.expect(3*settle, "old 1 true")
			f.restart()
			f.expect(3*settle, "")
		},
		"an unwritable state file blocks no events": func(f *fixture) {
			f.check(os.RemoveAll(f.path("../state")))
			f.write("../state", 0)
			f.write("a", 1)
			f.write("b", 1)
			f.expect(3*settle, "a 1 false, b 1 false")
			f.expectOneWarning("list of reported files")
		},
	} {
		t.Run(name, func(t *testing.T) { runFixture(t, test) })
	}
}

func TestHistoryIsCompacted(t *testing.T) {
	path, log := filepath.Join(t.TempDir(), "reported"), slog.New(slog.DiscardHandler)
	h := loadHistory(path, log)
	h.add("caf\xe9", stamp{1, 2})
	for range 2 * maxObsoleteRecords {
		h.add("processed", stamp{})
		h.remove("processed")
	}

	data, err := os.ReadFile(path)
	if lines := strings.Count(string(data), "\n"); err != nil || lines > maxObsoleteRecords+10 {
		t.Errorf("got %d records, %v; want at most about %d", lines, err, maxObsoleteRecords)
	}
	if got := loadHistory(path, log).reported; len(got) != 1 || got["caf\xe9"] != (stamp{1, 2}) {
		t.Errorf("got %v, want only the file that remains", got)
	}
}
