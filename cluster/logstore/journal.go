package logstore

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// New entries are appended to a journal first, and moved to bbolt in batches shortly afterward
// (docs/decisions/0018-journal.md). The journal needs only one write and one sync. A bbolt commit
// rewrites every page on the path to an entry and syncs twice, which would add 0.5 to 1 ms to every
// job submission. An entry can be in the journal, in bbolt or in both places, and a read finds it
// in each case.
//
// The journal alternates between two files. While one file receives new entries, the entries of the
// other file are moved to bbolt. Both files are overwritten in place, so that a sync has no
// metadata to write. Each record starts on a new page, so that a write never touches an
// acknowledged record.

const (
	// Each record starts at a multiple of journalPageBytes. A journal file grows to at most
	// maxJournalFileBytes. If a record would not fit even into an empty file, its entries bypass
	// the journal and are written directly to bbolt.
	journalPageBytes    = 4096
	maxJournalFileBytes = 8 << 20
	// A write that extends a file appends journalGrowthBytes of zeros, so that the following writes
	// need not sync the file's size.
	journalGrowthBytes = 64 << 10
	// Entries are moved to bbolt after flushInterval, or as soon as the active file reaches
	// flushThresholdBytes. Each bbolt commit also rewrites up to four earlier entries, however large
	// they are, so small batches multiply the bytes written.
	flushInterval       = 10 * time.Second
	flushThresholdBytes = maxJournalFileBytes / 2
)

// journalFileNames are the names of the journal files, which are in the same directory as FileName.
var journalFileNames = [2]string{"journal-0", "journal-1"}

// journal is a Backend that adds a write-ahead journal to another Backend.
type journal struct {
	Backend
	files [2]*os.File

	// flushMu is held while flushing or deleting entries, and writeMu while writing to the files.
	// flushMu must be locked before writeMu.
	flushMu, writeMu sync.Mutex
	activeFileIndex  int // the file that receives new records
	nextRecordOffset int64
	activeFileSalt   saltedChecksummer // random value stored in each record of the active file; replaced when the file is reused
	writtenBytes     [2]int64          // how far into each file this process has written
	encodeBuf        []byte

	// mu guards the fields below. It is held only briefly, except that FirstIndex and LastIndex
	// hold it while they read the backend.
	mu               sync.RWMutex
	unflushedEntries []*raft.Log // contiguous entries that are not in the backend yet
	flushErr         error       // set permanently after a flush fails

	entriesAdded, flushNow chan struct{} // capacity 1
	stop, done             chan struct{}
}

// openJournal opens the journal in dir. If the journal holds entries that the given Backend lacks,
// openJournal writes them to the Backend.
func openJournal(dir string, log Backend) (_ *journal, err error) {
	signal := func() chan struct{} { return make(chan struct{}, 1) }
	j := &journal{
		Backend:          log,
		nextRecordOffset: journalPageBytes,
		entriesAdded:     signal(),
		flushNow:         signal(),
		stop:             make(chan struct{}),
		done:             make(chan struct{}),
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, j.closeFiles())
		}
	}()

	missing, err := readUnflushedEntries(dir, log)
	if err != nil {
		return nil, err
	}

	for i, name := range journalFileNames {
		j.files[i], err = os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			return nil, err
		}
		setDirectIO(j.files[i], true)
	}
	// Sync the directory, because the log file and the journal files may have just been created.
	if err := atomicfs.SyncDir(dir); err != nil {
		return nil, err
	}

	// The journal has the only copy of the missing entries, so store them before invalidating it.
	if len(missing) > 0 {
		if err := log.StoreLogs(missing); err != nil {
			return nil, err
		}
	}
	if err := j.invalidateAllRecords(); err != nil {
		return nil, err
	}
	if err := log.SetUint64(keyJournalInUse, 1); err != nil {
		return nil, err
	}

	go j.flushLoop()
	return j, nil
}

// readUnflushedEntries reads the journal in dir and returns the entries that are missing from the
// Backend. It changes no files.
func readUnflushedEntries(dir string, log Backend) ([]*raft.Log, error) {
	if err := checkJournalExists(dir, log); err != nil {
		return nil, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return nil, err
	}

	var contents [2][]byte
	for i, name := range journalFileNames {
		contents[i], err = os.ReadFile(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return nil, err
		}
	}
	return recoverEntries(contents, last)
}

// keyJournalInUse is set to 1 when the journal is opened, and to 0 when Close has flushed all
// entries.
var keyJournalInUse = []byte("OrreryJournalInUse")

// checkJournalExists returns an error if the node was not shut down cleanly and a journal file is
// missing or truncated. That file may have held the only copy of acknowledged entries.
func checkJournalExists(dir string, log Backend) error {
	inUse, err := getOrZero(log.GetUint64, keyJournalInUse)
	if err != nil || inUse == 0 {
		return err
	}

	for _, name := range journalFileNames {
		info, err := os.Stat(filepath.Join(dir, name))
		// A valid file has at least two pages, because invalidateAllRecords writes that many.
		truncated := err == nil && info.Size() < 2*journalPageBytes
		if truncated || errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("%s is missing or truncated, and the node was not shut down cleanly", name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// moveJournalAside renames the journal files in dir, if there are any. The files are not deleted,
// because they may hold the only copy of the last acknowledged entries.
func moveJournalAside(dir string) error {
	for _, name := range journalFileNames {
		if _, err := atomicfs.MoveAside(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// flushLoop moves entries to the backend until the journal is closed or a flush fails.
func (j *journal) flushLoop() {
	defer close(j.done)
	for {
		select {
		case <-j.stop:
			return
		case <-j.entriesAdded:
		}

		// Let entries accumulate, so that they share one bbolt commit.
		select {
		case <-j.stop:
			return
		case <-j.flushNow:
		case <-time.After(flushInterval):
		}
		if j.rotateAndFlush() != nil {
			return // the next StoreLogs call returns the error
		}
	}
}

// rotateAndFlush switches new writes to the other file and moves all unflushed entries to the
// backend.
func (j *journal) rotateAndFlush() error {
	j.flushMu.Lock()
	defer j.flushMu.Unlock()

	j.writeMu.Lock()
	// A file that has no records yet stays active.
	if j.nextRecordOffset > journalPageBytes {
		// Switch to the inactive file and start again at its beginning. Overwriting that file is
		// safe, because the previous flush moved all of its entries to the backend.
		j.activeFileIndex = 1 - j.activeFileIndex
		j.nextRecordOffset = journalPageBytes
	}
	select {
	case <-j.flushNow: // this flush satisfies the request
	default:
	}
	j.writeMu.Unlock()

	// New entries can be appended to the active file while bbolt commits.
	return j.flushToBackend()
}

// flushToBackend moves all unflushed entries to the backend. The caller must hold j.flushMu.
func (j *journal) flushToBackend() error {
	j.mu.Lock()
	logs, err := j.unflushedEntries, j.flushErr
	j.mu.Unlock()
	if err != nil || len(logs) == 0 {
		return err
	}

	// The entries stay in unflushedEntries during the commit, so that a read always finds them.
	err = j.Backend.StoreLogs(logs)

	j.mu.Lock()
	defer j.mu.Unlock()
	if err != nil {
		j.flushErr = err
		return err
	}
	// Keep the entries that arrived in the meantime. Copying them lets the flushed ones be garbage collected.
	j.unflushedEntries = append([]*raft.Log(nil), j.unflushedEntries[len(logs):]...)
	return nil
}

// StoreLog implements raft.LogStore.
func (j *journal) StoreLog(l *raft.Log) error { return j.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. Only one goroutine calls it.
func (j *journal) StoreLogs(logs []*raft.Log) error {
	j.writeMu.Lock()
	defer j.writeMu.Unlock()

	// Encode the record after one blank page, which leaves space for the file header. If this is
	// the first record in the file, the header and the record are written together. Otherwise, the
	// blank page is not written.
	j.encodeBuf = appendRecord(j.blankPages(1), logs)
	header, record := j.encodeBuf[:journalPageBytes], j.encodeBuf[journalPageBytes:]
	size := int64(len(record))
	// Do not keep the buffer of an unusually large record.
	if cap(j.encodeBuf) > maxJournalFileBytes {
		defer func() { j.encodeBuf = nil }()
	}

	// If the record does not fit into the rest of the active file, switch to the other file. If it does
	// not fit there either, write its entries directly to the backend.
	for j.nextRecordOffset+size > maxJournalFileBytes {
		j.writeMu.Unlock() // rotateAndFlush takes flushMu, which comes first in the lock order
		err := j.rotateAndFlush()
		bypassesJournal := journalPageBytes+size > maxJournalFileBytes // the record exceeds even an empty file
		if err == nil && bypassesJournal {
			// The flush has moved all earlier entries, so bypassing the journal leaves no gap in the backend.
			err = j.Backend.StoreLogs(logs)
		}
		j.writeMu.Lock()
		if err != nil || bypassesJournal {
			return err
		}
	}

	// After a failed flush, the active file may have the only copy of acknowledged entries. Writing
	// to the file could overwrite them, so refuse all further writes.
	if err := j.flushFailure(); err != nil {
		return err
	}

	data, offset := record, j.nextRecordOffset
	if j.nextRecordOffset == journalPageBytes {
		// This is the file's first record, so write the header page too. Its new salt invalidates
		// the records that remain from the file's previous use.
		j.activeFileSalt = newSaltedChecksummer()
		copy(header, j.activeFileSalt.magicAndSalt)
		data = j.encodeBuf
		offset = 0
	}
	j.activeFileSalt.sealRecord(record, j.nextRecordOffset)

	// Extend the file ahead of the records; see journalGrowthBytes.
	if end := offset + int64(len(data)); end > j.writtenBytes[j.activeFileIndex] {
		data = append(data, make([]byte, min(journalGrowthBytes, maxJournalFileBytes-end))...)
		j.writtenBytes[j.activeFileIndex] = offset + int64(len(data))
	}

	if err := writeAtAndSync(j.files[j.activeFileIndex], data, offset); err != nil {
		return err
	}
	j.nextRecordOffset += size
	j.addUnflushed(logs)
	return nil
}

func (j *journal) flushFailure() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.flushErr
}

// blankPages returns n zeroed pages at the start of j.encodeBuf. Direct I/O needs an aligned buffer,
// and Go aligns only large ones, so the buffer is allocated much larger than n pages.
func (j *journal) blankPages(n int) []byte {
	j.encodeBuf = slices.Grow(j.encodeBuf[:0], 2*journalGrowthBytes)
	return append(j.encodeBuf, make([]byte, n*journalPageBytes)...)
}

func writeAtAndSync(f *os.File, data []byte, offset int64) error {
	_, err := f.WriteAt(data, offset)
	if errors.Is(err, syscall.EINVAL) {
		// Direct I/O needs aligned writes. Go aligns large buffers to pages, but does not promise to,
		// and some disks have larger blocks.
		setDirectIO(f, false)
		_, err = f.WriteAt(data, offset)
	}
	if err != nil {
		return err
	}
	return datasync(f)
}

// addUnflushed adds entries that were just written to the journal to j.unflushedEntries, and
// schedules a flush. The caller must hold j.writeMu.
func (j *journal) addUnflushed(logs []*raft.Log) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.unflushedEntries = append(j.unflushedEntries, logs...)
	chanutil.Notify(j.entriesAdded)
	if j.nextRecordOffset >= flushThresholdBytes {
		chanutil.Notify(j.flushNow)
	}
}

// GetLog implements raft.LogStore.
func (j *journal) GetLog(index uint64, l *raft.Log) error {
	j.mu.RLock()
	unflushed := j.unflushedEntries
	if n := len(unflushed); n > 0 && index >= unflushed[0].Index && index <= unflushed[n-1].Index {
		*l = *unflushed[index-unflushed[0].Index]
		j.mu.RUnlock()
		return nil
	}
	j.mu.RUnlock()

	// A flush may run now that the lock is released. That is safe, because a flush removes an entry
	// from unflushedEntries only after it has stored the entry in the backend.
	return j.Backend.GetLog(index, l)
}

// FirstIndex implements raft.LogStore.
func (j *journal) FirstIndex() (uint64, error) {
	j.mu.RLock() // keeps a flush from changing unflushedEntries while the backend is read
	defer j.mu.RUnlock()
	first, err := j.Backend.FirstIndex()
	if err == nil && first == 0 && len(j.unflushedEntries) > 0 {
		first = j.unflushedEntries[0].Index
	}
	return first, err
}

// LastIndex implements raft.LogStore.
func (j *journal) LastIndex() (uint64, error) {
	j.mu.RLock()
	defer j.mu.RUnlock()
	if n := len(j.unflushedEntries); n > 0 {
		return j.unflushedEntries[n-1].Index, nil
	}
	return j.Backend.LastIndex()
}

// DeleteRange implements raft.LogStore. If the range includes the last entry, DeleteRange also
// invalidates the journal. Otherwise, crash recovery could read the deleted entries from the
// journal and bring them back.
func (j *journal) DeleteRange(low, high uint64) error {
	j.mu.RLock()
	// Fast path: delete old entries directly from bbolt, without flushing or locking the journal
	// files. The range must not include bbolt's last entry. Crash recovery needs that entry,
	// because it replays the journal from the next index.
	onlyOldEntries := len(j.unflushedEntries) > 0 && high+1 < j.unflushedEntries[0].Index
	j.mu.RUnlock()
	if onlyOldEntries {
		return j.Backend.DeleteRange(low, high)
	}

	j.flushMu.Lock()
	defer j.flushMu.Unlock()
	j.writeMu.Lock()
	defer j.writeMu.Unlock()
	if err := j.flushToBackend(); err != nil {
		return err
	}

	last, err := j.Backend.LastIndex()
	if err != nil {
		return err
	}
	if high >= last {
		if err := j.invalidateAllRecords(); err != nil {
			return err
		}
	}
	return j.Backend.DeleteRange(low, high)
}

// invalidateAllRecords makes every record in both journal files invalid. Each file stores its salt
// twice, and both copies are overwritten with a new salt that no record matches. The caller must
// ensure that all entries have been flushed and that no write is in progress.
func (j *journal) invalidateAllRecords() error {
	pages := j.blankPages(2)
	prefix := newSaltedChecksummer().magicAndSalt
	copy(pages, prefix)
	copy(pages[journalPageBytes:], prefix)
	for _, f := range j.files {
		if err := writeAtAndSync(f, pages, 0); err != nil {
			return err
		}
	}

	j.activeFileIndex = 0
	j.nextRecordOffset = journalPageBytes
	return nil
}

// Close implements Backend.
func (j *journal) Close() error {
	close(j.stop)
	<-j.done

	err := j.rotateAndFlush()
	if err == nil {
		// If this fails and the flag stays set, the next start merely checks that the journal files exist.
		_ = j.SetUint64(keyJournalInUse, 0)
	}
	return errors.Join(err, j.closeFiles(), j.Backend.Close())
}

func (j *journal) closeFiles() (err error) {
	for _, f := range j.files {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}
