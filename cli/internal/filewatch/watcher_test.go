package filewatch

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

const settle = 4 * time.Second

// fixture is a running watcher. Its directory starts with one reported file, named "old".
type fixture struct {
	t       *testing.T
	dir     string
	log     testenv.LogBuffer
	mu      sync.Mutex
	events  []string
	emitErr error
	stop    func()
}

// runFixture runs a test in virtual time.
func runFixture(t *testing.T, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, dir: filepath.Join(t.TempDir(), "inbox")}
		f.write("old", 1)
		f.start()
		f.expect(3*settle, "old 1 true")
		test(f)
	})
}

func (f *fixture) stateFile() string { return f.path("../state/reported") }

func (f *fixture) start() {
	w, err := New(Config{Dir: f.dir, Settle: settle, AgentID: "a", StateFile: f.stateFile(), Emit: f.emit, Log: slog.New(slog.NewTextHandler(&f.log, nil))})
	f.check(err)
	w.maxFiles = 3
	ctx, cancel := context.WithCancel(f.t.Context())
	// Unlike Run, leave inotify's queue to the scans. A goroutine that waits for it would stop the virtual clock.
	writers := newWriterTracker(w.cfg.Dir, w.cfg.Log)
	f.t.Cleanup(writers.close)
	go w.scanRepeatedly(ctx, writers)
	f.stop = func() {
		cancel()
		synctest.Wait()
	}
}

func (f *fixture) restart() {
	f.stop()
	f.start()
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) path(name string) string { return filepath.Join(f.dir, name) }

func (f *fixture) write(name string, size int) {
	f.t.Helper()
	f.check(os.MkdirAll(filepath.Dir(f.path(name)), 0o700))
	f.check(os.WriteFile(f.path(name), make([]byte, size), 0o600))
}

func (f *fixture) emit(_ context.Context, e api.EventRequest) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if d, ok := e.Data.(eventData); ok && f.emitErr == nil {
		f.events = append(f.events, fmt.Sprint(d.Path, " ", d.Size, " ", d.Initial))
	}
	return f.emitErr
}

func (f *fixture) setEmitError(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.emitErr = err
}

// expect advances the clock, and checks the events since the previous call.
func (f *fixture) expect(after time.Duration, want string) {
	f.t.Helper()
	time.Sleep(after)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.events, ", "); got != want {
		f.t.Errorf("got the events %q, want %q", got, want)
	}
	f.events = nil
}

func (f *fixture) expectOneWarning(text string) {
	f.t.Helper()
	if log := f.log.String(); strings.Count(log, text) != 1 {
		f.t.Errorf("got the log %q, want one warning with %q", log, text)
	}
}

func TestWatcher(t *testing.T) {
	for name, test := range map[string]func(*fixture){
		"a growing file is reported once": func(f *fixture) {
			for size := range 5 {
				f.write("sub/new", size)
				f.expect(settle-time.Second, "")
			}
			f.expect(3*settle, "sub/new 4 false")
		},
		"hidden files and links are ignored": func(f *fixture) {
			f.write(".tmp", 1)
			f.write(".git/config", 1)
			f.write("../outside/secret", 1)
			f.check(os.Symlink("old", f.path("link")))
			f.check(os.Symlink("../outside", f.path("outside")))
			f.check(os.Symlink(".", f.path("loop")))
			f.expect(3*settle, "")
		},
		"a replacement with the same size and modification time": func(f *fixture) {
			info, err := os.Stat(f.path("old"))
			f.check(err)
			f.write(".tmp", 1)
			f.check(os.Chtimes(f.path(".tmp"), info.ModTime(), info.ModTime()))
			f.check(os.Rename(f.path(".tmp"), f.path("old")))
			f.expect(3*settle, "old 1 false")
		},
		"the latest state is reported after an outage": func(f *fixture) {
			f.setEmitError(errors.New("unreachable"))
			f.write("kept", 1)
			f.write("deleted", 1)
			f.expect(3*settle, "")
			f.write("kept", 2)
			f.check(os.Remove(f.path("deleted")))
			f.expect(3*settle, "")
			f.setEmitError(nil)
			f.expect(3*settle, "kept 2 false")
			f.expectOneWarning("unreachable")
		},
		"the directory disappears and returns": func(f *fixture) {
			f.check(os.Rename(f.dir, f.dir+".away"))
			f.expect(3*settle, "")
			f.expectOneWarning("cannot report")
			f.check(os.Rename(f.dir+".away", f.dir))
			f.expect(3*settle, "old 1 false")
		},
		"files beyond the limit wait for a deletion": func(f *fixture) {
			for _, name := range []string{"a", "b", "c"} {
				f.write(name, 1)
			}
			f.expect(3*settle, "a 1 false, b 1 false")
			f.expectOneWarning("more than 3 files")
			f.check(os.Remove(f.path("old")))
			f.expect(3*settle, "c 1 false")
		},
		"unusual names": func(f *fixture) {
			if runtime.GOOS != "linux" {
				f.t.Skip("other systems reject these names")
			}
			// The long path is too long only together with the directory.
			f.write(strings.Repeat(strings.Repeat("a", 254)+"/", 8)+"long", 1)
			f.write("caf\xe8/x", 1)
			f.write("caf\xe9/x", 2)
			f.expect(3*settle, `caf\xe8/x 1 false, caf\xe9/x 2 false`)
			f.expectOneWarning("longer than 2048 bytes")
		},
	} {
		t.Run(name, func(t *testing.T) { runFixture(t, test) })
	}
}
