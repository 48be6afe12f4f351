package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// makeEntries returns entries with the given term, index range and data size.
func makeEntries(term, from, to uint64, size int) (logs []*raft.Log) {
	for i := from; i <= to; i++ {
		data := bytes.Repeat([]byte{byte(i)}, size)
		logs = append(logs, &raft.Log{Index: i, Term: term, Data: data, Extensions: CommandChecksum(data), AppendedAt: time.Unix(int64(i), 5)})
	}
	return logs
}

func openLog(t *testing.T, dir string) *journal {
	t.Helper()
	log, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return log.(*journal)
}

// crash simulates killing the process by closing the files without a flush.
func (j *journal) crash(t *testing.T) {
	t.Helper()
	close(j.stop)
	<-j.done
	j.flushMu.Lock() // never unlocked, to prevent further flushes
	if err := errors.Join(j.closeFiles(), j.Backend.Close()); err != nil {
		t.Fatal(err)
	}
}

// assertEntries checks that the log contains exactly the given entries.
func (j *journal) assertEntries(t *testing.T, want []*raft.Log) {
	t.Helper()
	first, err1 := j.FirstIndex()
	last, err2 := j.LastIndex()
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if len(want) == 0 {
		if first != 0 || last != 0 {
			t.Fatalf("the log has entries %d to %d, want none", first, last)
		}
		return
	}
	if first != want[0].Index || last != want[len(want)-1].Index {
		t.Fatalf("the log has entries %d to %d, want %d to %d", first, last, want[0].Index, want[len(want)-1].Index)
	}
	for _, w := range want {
		var l raft.Log
		if err := j.GetLog(w.Index, &l); err != nil {
			t.Fatalf("entry %d: %v", w.Index, err)
		}
		if l.Term != w.Term || !bytes.Equal(l.Data, w.Data) || !bytes.Equal(l.Extensions, w.Extensions) || !l.AppendedAt.Equal(w.AppendedAt) {
			t.Fatalf("entry %d differs from the stored entry: %+v", w.Index, l)
		}
	}
}

func mustStore(t *testing.T, j *journal, logs []*raft.Log) {
	t.Helper()
	if err := j.StoreLogs(logs); err != nil {
		t.Fatal(err)
	}
}

func TestJournal(t *testing.T) {
	t.Parallel()
	t.Run("stored entries survive a crash", func(t *testing.T) {
		dir := t.TempDir()
		all := makeEntries(1, 1, 400, 10_000) // 4 MB, enough to trigger flushes
		for round := range 4 {
			j := openLog(t, dir)
			j.assertEntries(t, all[:round*100])
			for i := range 100 {
				at := round*100 + i
				mustStore(t, j, all[at:at+1])
				if i%33 == 0 {
					j.assertEntries(t, all[:at+1])
				}
			}
			j.crash(t)
		}
		j := openLog(t, dir)
		j.assertEntries(t, all)
		if err := j.Close(); err != nil {
			t.Fatal(err)
		}
		j = openLog(t, dir)
		j.assertEntries(t, all)
		j.crash(t)
	})

	t.Run("deleted entries do not reappear after a crash", func(t *testing.T) {
		dir := t.TempDir()
		j := openLog(t, dir)
		mustStore(t, j, makeEntries(1, 1, 20, 100))
		if err := j.DeleteRange(11, 20); err != nil {
			t.Fatal(err)
		}
		j.crash(t)
		j = openLog(t, dir)
		j.assertEntries(t, makeEntries(1, 1, 10, 100))
		next := makeEntries(2, 11, 15, 50)
		mustStore(t, j, next)
		j.crash(t)
		j = openLog(t, dir)
		j.assertEntries(t, append(makeEntries(1, 1, 10, 100), next...))
		if err := j.DeleteRange(1, 15); err != nil {
			t.Fatal(err)
		}
		j.crash(t)
		j = openLog(t, dir)
		j.assertEntries(t, nil)
		far := makeEntries(3, 1000, 1010, 10) // these indexes skip ahead, as they do after a snapshot installation
		mustStore(t, j, far)
		j.crash(t)
		j = openLog(t, dir)
		j.assertEntries(t, far)
		if err := j.DeleteRange(1000, 1004); err != nil { // a prefix
			t.Fatal(err)
		}
		j.assertEntries(t, far[5:])
		j.crash(t)
	})

	t.Run("an entry that is larger than the journal", func(t *testing.T) {
		dir := t.TempDir()
		j := openLog(t, dir)
		all := makeEntries(1, 1, 5, 100)
		all = append(all, makeEntries(1, 6, 6, maxJournalFileBytes+1)...)
		all = append(all, makeEntries(1, 7, 9, 3<<20)...)
		for i := range all {
			mustStore(t, j, all[i:i+1])
		}
		j.assertEntries(t, all)
		j.crash(t)
		j = openLog(t, dir)
		j.assertEntries(t, all)
		j.crash(t)
	})

	t.Run("a torn final write is discarded", func(t *testing.T) {
		dir := t.TempDir()
		j := openLog(t, dir)
		j.stopFlushing(t)
		mustStore(t, j, makeEntries(1, 1, 3, 5000))
		at, file := j.nextRecordOffset, j.files[j.activeFileIndex].Name()
		mustStore(t, j, makeEntries(1, 4, 6, 5000))
		j.crash(t)
		zeroFileRange(t, file, at+journalPageBytes, journalPageBytes)
		j = openLog(t, dir)
		j.assertEntries(t, makeEntries(1, 1, 3, 5000))
		j.crash(t)
	})

	t.Run("a damaged record in the middle is an error", func(t *testing.T) {
		dir := t.TempDir()
		j := openLog(t, dir)
		j.stopFlushing(t)
		mustStore(t, j, makeEntries(1, 1, 3, 5000))
		at, file := j.nextRecordOffset, j.files[j.activeFileIndex].Name()
		mustStore(t, j, makeEntries(1, 4, 4, 5000))
		mustStore(t, j, makeEntries(1, 5, 5, 5000))
		j.crash(t)
		zeroFileRange(t, file, at, 100)
		if _, err := Open(dir); err == nil || !strings.Contains(err.Error(), "entry 5 of its journal follows entry 3") {
			t.Fatalf("got %v, want an error about the gap", err)
		}
	})

	t.Run("the journal is ignored if the log file is missing", func(t *testing.T) {
		dir := t.TempDir()
		j := openLog(t, dir)
		mustStore(t, j, makeEntries(1, 1, 3, 10))
		j.crash(t)
		if err := os.Remove(filepath.Join(dir, FileName)); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			j = openLog(t, dir)
			j.assertEntries(t, nil)
			j.crash(t)
		}
	})

	t.Run("a backend failure is returned by later writes", func(t *testing.T) {
		j := openLog(t, t.TempDir())
		bad := errors.New("the disk is full")
		real := j.Backend
		j.flushMu.Lock()
		j.Backend = failingBackend{real, bad}
		j.flushMu.Unlock()
		err := error(nil)
		for i := uint64(1); err == nil && i < 60_000; i++ {
			err = j.StoreLogs(makeEntries(1, i, i, 10))
			time.Sleep(time.Millisecond)
		}
		if !errors.Is(err, bad) {
			t.Errorf("StoreLogs returned %v, want the backend's error", err)
		}
		if err := j.Close(); !errors.Is(err, bad) {
			t.Errorf("Close returned %v, want the backend's error", err)
		}
	})
}

func TestWritesAfterAFailedFlushKeepAcknowledgedEntries(t *testing.T) {
	dir := t.TempDir()
	j := openLog(t, dir)
	j.stopFlushing(t)
	acknowledged := makeEntries(1, 1, 3, 10)
	mustStore(t, j, acknowledged)

	// The second rotation would return to the file that has the only copy of those entries.
	j.Backend = failingBackend{j.Backend, errors.New("the disk is full")}
	for range 2 {
		if j.rotateAndFlush() == nil || j.StoreLogs(makeEntries(1, 4, 4, 10)) == nil {
			t.Fatal("a write succeeded after the backend had failed")
		}
	}
	j.crash(t)

	j = openLog(t, dir)
	defer j.Close()
	j.assertEntries(t, acknowledged)
}

// stopFlushing stops the background flush, so that new entries stay in the journal.
func (j *journal) stopFlushing(t *testing.T) {
	t.Helper()
	close(j.stop)
	<-j.done
	j.stop, j.done = make(chan struct{}), make(chan struct{})
	close(j.done)
}

func zeroFileRange(t *testing.T, file string, at, n int64) {
	t.Helper()
	f, err := os.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt(make([]byte, n), at); err != nil {
		t.Fatal(err)
	}
}

type failingBackend struct {
	Backend
	err error
}

func (b failingBackend) StoreLogs([]*raft.Log) error { return b.err }

func BenchmarkJournal(b *testing.B) {
	for _, size := range []int{350, 3500, 35_000} {
		for _, name := range []string{"journal", "bolt"} {
			b.Run(fmt.Sprintf("%s/%dB", name, size), func(b *testing.B) {
				log, err := Open(b.TempDir())
				if err != nil {
					b.Fatal(err)
				}
				defer log.Close()
				to := log
				if name == "bolt" {
					to = log.(*journal).Backend
				}
				i := uint64(0)
				for b.Loop() {
					i++
					if err := to.StoreLogs(makeEntries(1, i, i, size)); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// gatedBackend reports the number of entries of each write, and then waits until release is closed.
type gatedBackend struct {
	Backend
	writes  chan int
	release chan struct{}
}

func (b gatedBackend) StoreLogs(logs []*raft.Log) error {
	b.writes <- len(logs)
	<-b.release
	return b.Backend.StoreLogs(logs)
}

func TestEntriesBeingFlushedDoNotTriggerAnotherFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := gatedBackend{emptyLog{raft.NewInmemStore()}, make(chan int, 2), make(chan struct{})}
		j, err := openJournal(t.TempDir(), backend)
		if err != nil {
			t.Fatal(err)
		}
		defer j.Close()
		mustStore(t, j, makeEntries(1, 1, 1, flushThresholdBytes))
		<-backend.writes
		mustStore(t, j, makeEntries(1, 2, 2, 10))
		close(backend.release)
		synctest.Wait()
		mustStore(t, j, makeEntries(1, 3, 3, 10))
		if n := <-backend.writes; n != 2 {
			t.Errorf("the second flush has %d entries, want 2", n)
		}
	})
}
