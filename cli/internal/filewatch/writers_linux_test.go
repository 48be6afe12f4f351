package filewatch

import (
	"log/slog"
	"os"
	"testing"
	"time"
)

// open opens a file for appending, and creates it if necessary.
func (f *fixture) open(name string) *os.File {
	f.t.Helper()
	file, err := os.OpenFile(f.path(name), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	f.check(err)
	f.t.Cleanup(func() { _ = file.Close() })
	return file
}

func (f *fixture) appendByte(file *os.File) {
	f.t.Helper()
	_, err := file.WriteString("x")
	f.check(err)
}

// expectOnlyAfterClose checks that the event waits for the writer.
func (f *fixture) expectOnlyAfterClose(writer *os.File, want string) {
	f.t.Helper()
	f.expect(5*settle, "")
	f.check(writer.Close())
	f.expect(3*settle, want)
}

func TestOpenFiles(t *testing.T) {
	for name, test := range map[string]func(*fixture){
		"a slow writer causes one warning": func(f *fixture) {
			writer := f.open("new")
			for range 5 {
				f.appendByte(writer)
				f.expect(time.Minute, "")
			}
			f.expectOnlyAfterClose(writer, "new 5 false")
			f.expectOneWarning("still open for writing")
		},
		"an empty file that another process reads": func(f *fixture) {
			writer := f.open("new")
			f.expect(settle/2, "") // until the next scan
			_, err := os.ReadFile(f.path("new"))
			f.check(err)
			f.expectOnlyAfterClose(writer, "new 0 false")
		},
		"a file that is rewritten to the same size": func(f *fixture) {
			writer := f.open("old")
			f.check(writer.Truncate(0))
			f.appendByte(writer)
			f.check(os.Chtimes(f.path("old"), time.Now(), time.Now()))
			f.expectOnlyAfterClose(writer, "old 1 false")
		},
		"a new directory, which is then renamed": func(f *fixture) {
			f.check(os.MkdirAll(f.path("a/b"), 0o700))
			f.expect(settle, "")
			writer := f.open("a/b/new")
			f.check(os.Rename(f.path("a"), f.path("c")))
			f.expectOnlyAfterClose(writer, "c/b/new 0 false")
		},
		"a file that is renamed while it is open": func(f *fixture) {
			writer := f.open(".new")
			f.check(os.Rename(f.path(".new"), f.path("new")))
			f.expectOnlyAfterClose(writer, "new 0 false")
		},
		"a writer that outlives another": func(f *fixture) {
			writer := f.open("new")
			f.check(f.open("new").Close())
			f.expect(settle/2, "") // until the next scan
			f.appendByte(writer)
			f.expectOnlyAfterClose(writer, "new 1 false")
		},
		"a paused writer whose file another process opens for writing": func(f *fixture) {
			writer := f.open("new")
			f.appendByte(writer)
			f.check(f.open("new").Close())
			f.expect(3*time.Minute, "")
			f.expectOnlyAfterClose(writer, "new 1 false")
			f.expectOneWarning("still open for writing")
		},
		"a writer that starts before its new directory is watched": func(f *fixture) {
			f.write("a/b/complete", 2)
			writer := f.open("a/b/new")
			f.appendByte(writer)
			f.expect(3*settle, "a/b/complete 2 false")
			f.expectOnlyAfterClose(writer, "a/b/new 1 false")
		},
		"a reader does not delay a complete file": func(f *fixture) {
			f.write("new", 1)
			reader, err := os.Open(f.path("new"))
			f.check(err)
			defer reader.Close()
			f.expect(3*settle, "new 1 false")
		},
		"an open file that is moved in is reported after the settle time": func(f *fixture) {
			f.appendByte(f.open("../complete"))
			f.check(os.Rename(f.path("../complete"), f.path("new")))
			f.expect(3*settle, "new 1 false")
		},
		"a writer that outlives the previous watcher": func(f *fixture) {
			writer := f.open("new")
			f.restart()
			f.expect(settle/2, "") // until the next scan
			f.appendByte(writer)
			f.expectOnlyAfterClose(writer, "new 1 false")
		},
		"a complete file replaces an open one": func(f *fixture) {
			writer := f.open("new")
			f.write("../complete", 2)
			f.check(os.Rename(f.path("../complete"), f.path("new")))
			f.appendByte(writer)
			f.expect(3*settle, "new 2 false")
		},
		"a hard link has no writer": func(f *fixture) {
			f.check(os.Link(f.path("old"), f.path("new")))
			f.expect(3*settle, "new 1 false")
		},
		"a file that is created for reading has no writer": func(f *fixture) {
			file, err := os.OpenFile(f.path("lock"), os.O_RDONLY|os.O_CREATE, 0o600)
			f.check(err)
			f.check(file.Close())
			f.expect(3*settle, "lock 0 false")
		},
		"setting the modification time is not a write": func(f *fixture) {
			f.write("new", 1)
			f.check(os.Chtimes(f.path("new"), time.Time{}, time.Now()))
			f.expect(3*settle, "new 1 false")
		},
		"a close that is lost in an overflow": func(f *fixture) {
			first, second := f.open("a"), f.open("b")
			for range 10_000 {
				f.appendByte(first)
				f.appendByte(second)
			}
			f.check(first.Close())
			f.check(second.Close())
			f.expect(3*settle, "a 10000 false, b 10000 false")
		},
	} {
		t.Run(name, func(t *testing.T) { runFixture(t, test) })
	}
}

func TestNewDirectoryIsWatchedBetweenScans(t *testing.T) {
	f := &fixture{t: t, dir: t.TempDir()}
	writers := newWriterTracker(f.dir, slog.New(slog.DiscardHandler))
	defer writers.close()
	go writers.run()
	writers.watch(".")

	f.check(os.MkdirAll(f.path("a/b"), 0o700))
	isWatched := func() bool {
		writers.mu.Lock()
		defer writers.mu.Unlock()
		return writers.descriptors["a/b"] != 0
	}
	for deadline := time.Now().Add(time.Minute); !isWatched(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the new directory is not watched")
		}
	}
	f.open("a/b/new")
	if _, isWriting := writers.writingSince("a/b/new"); !isWriting {
		t.Error("the open file has no writer")
	}
}
