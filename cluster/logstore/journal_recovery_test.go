package logstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func readJournal(t *testing.T, dir string) (files [2][]byte) {
	t.Helper()
	for i, name := range journalFileNames {
		var err error
		if files[i], err = os.ReadFile(filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return files
}

func writeJournal(t *testing.T, dir string, files [2][]byte) {
	t.Helper()
	for i, name := range journalFileNames {
		if err := os.WriteFile(filepath.Join(dir, name), files[i], 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// entryWithForgedRecords returns an entry whose payload imitates journal records, as a malicious
// client's payload might. Each forged record is well formed and will start on a page boundary of
// the journal. It has either a guessed salt or one of staleSalts.
func entryWithForgedRecords(r *rand.Rand, j *journal, index, term uint64, staleSalts []saltedChecksummer, filler []byte) *raft.Log {
	l := &raft.Log{Index: index, Term: term, Data: bytes.Repeat([]byte{0xff}, (2+r.IntN(4))*journalPageBytes)}
	start := bytes.Index(appendRecord(nil, []*raft.Log{l}), l.Data)
	for i := range l.Data {
		l.Data[i] = filler[i%len(filler)]
	}
	for page := journalPageBytes; page-start < len(l.Data); page += journalPageBytes {
		forged := makeEntries(99, index+uint64(r.IntN(8)), index+8, 1)[:1]
		record := appendRecord(nil, forged)
		if len(staleSalts) > 0 && r.IntN(2) == 0 {
			staleSalts[r.IntN(len(staleSalts))].sealRecord(record, j.nextRecordOffset+int64(page))
		} else {
			saltFromPrefix(append([]byte(journalMagic), make([]byte, 16)...)).sealRecord(record, j.nextRecordOffset+int64(page))
		}
		copy(l.Data[page-start:], record)
	}
	return l
}

// simulateTornWrite returns a file as a power failure could leave it: each sector has its old or new content.
func simulateTornWrite(r *rand.Rand, before, after []byte) []byte {
	const sector = 512
	torn := slices.Clone(after)
	before = append(slices.Clone(before), make([]byte, len(after)-len(before))...)
	odds := 1 + r.IntN(16)
	for at := 0; at < len(torn); at += sector {
		if r.IntN(odds) == 0 {
			copy(torn[at:at+sector], before[at:])
		}
	}
	return torn
}

// FuzzJournalRecovery runs a script of appends, file switches, truncations and crashes. Recovery
// must return all acknowledged entries. The only other entry that it may return is the one that was
// being written during the crash.
func FuzzJournalRecovery(f *testing.F) {
	f.Add(uint64(1), []byte{1, 1, 2, 1, 2, 0, 4, 1, 2, 2, 5}, []byte(journalMagic))
	f.Add(uint64(2), []byte{1, 1, 3, 0, 4, 1, 2, 1, 3, 5, 0, 6, 4}, []byte(journalMagic))
	r := rand.New(rand.NewPCG(1, 2))
	for seed := range testenv.NormalOrLong[uint64](3, 10) {
		script := make([]byte, 40)
		for i := range script {
			script[i] = byte(r.Uint32())
		}
		f.Add(seed, script, []byte{0})
	}
	f.Fuzz(func(t *testing.T, seed uint64, script, filler []byte) {
		r, dir := rand.New(rand.NewPCG(seed, 0)), t.TempDir()
		filler = append(slices.Clone(filler), 1)
		log := memoryLog{raft.NewInmemStore()}
		open := func() *journal {
			j, err := openJournal(dir, log)
			if err != nil {
				t.Fatal(err)
			}
			j.stopFlushing(t)
			return j
		}
		j := open()
		defer func() { j.crash(t) }()
		var want []*raft.Log
		var salts []saltedChecksummer
		index, term := uint64(1), uint64(1)
		appendEntry := func(hostile bool) {
			l := makeEntries(term, index, index, r.IntN(200))[0]
			if hostile {
				// Do not forge records with the two newest salts. The two journal files may still
				// be using them, and a real client could not know a salt that is in use.
				l = entryWithForgedRecords(r, j, index, term, salts[:max(len(salts)-2, 0)], filler)
			}
			first := j.nextRecordOffset == journalPageBytes
			mustStore(t, j, []*raft.Log{l})
			if first {
				salts = append(salts, j.activeFileSalt)
			}
			want, index = append(want, l), index+1
		}
		for _, op := range script[:min(len(script), 64)] {
			var err error
			switch op % 7 {
			case 0, 1:
				appendEntry(op%7 == 1)
			case 2:
				err = j.rotateAndFlush()
			case 3: // a new leader replaces a suffix
				if len(want) > 0 {
					keep := r.IntN(len(want))
					err = j.DeleteRange(want[keep].Index, index-1)
					want, index, term = want[:keep], want[keep].Index, term+1
				}
			case 4: // the process is killed
				j.crash(t)
				j = open()
			case 5: // the power fails during an append
				before := readJournal(t, dir)
				appendEntry(r.IntN(2) == 0)
				j.crash(t)
				after := readJournal(t, dir)
				writeJournal(t, dir, [2][]byte{simulateTornWrite(r, before[0], after[0]), simulateTornWrite(r, before[1], after[1])})
				j = open()
				if last, _ := j.LastIndex(); last != index-1 {
					want, index = want[:len(want)-1], index-1
				}
			case 6: // compaction removes a prefix
				if len(want) > 1 {
					drop := 1 + r.IntN(len(want)-1)
					err = j.DeleteRange(want[0].Index, want[drop-1].Index)
					want = want[drop:]
				}
			}
			if err != nil {
				t.Fatal(err)
			}
			j.assertEntries(t, want)
		}
	})
}

// memoryLog is a Backend that keeps its entries when it is closed.
type memoryLog struct{ *raft.InmemStore }

func (memoryLog) Close() error { return nil }

// FuzzJournalDecode checks that neither arbitrary files nor arbitrary record bodies cause a panic.
func FuzzJournalDecode(f *testing.F) {
	record := appendRecord(nil, makeEntries(1, 1, 2, 10))
	newSaltedChecksummer().sealRecord(record, journalPageBytes)
	f.Add(record[:200], 2)
	f.Add(record[recordHeaderBytes:200], 1<<30)
	f.Fuzz(func(_ *testing.T, data []byte, count int) {
		_, _ = recoverEntries([2][]byte{data, append(make([]byte, journalPageBytes), data...)}, 0)
		_, _ = decodeEntries(data, count)
	})
}

func TestJournalSaltChangesWithEachGeneration(t *testing.T) {
	dir := t.TempDir()
	j := openLog(t, dir)
	j.stopFlushing(t)
	defer j.crash(t)
	seen := map[string]bool{}
	for i := range uint64(4) {
		mustStore(t, j, makeEntries(1, i+1, i+1, 10))
		seen[string(readJournal(t, dir)[j.activeFileIndex][:magicAndSaltBytes])] = true
		if err := j.rotateAndFlush(); err != nil {
			t.Fatal(err)
		}
	}
	if len(seen) != 4 {
		t.Errorf("4 generations used %d distinct salts, want 4", len(seen))
	}
}

func TestJournalSurvivesDamagedHeader(t *testing.T) {
	dir := t.TempDir()
	j := openLog(t, dir)
	j.stopFlushing(t)
	mustStore(t, j, makeEntries(1, 1, 2, 10))
	mustStore(t, j, makeEntries(1, 3, 4, 10))
	j.crash(t)
	zeroFileRange(t, j.files[j.activeFileIndex].Name(), 0, journalPageBytes)
	j = openLog(t, dir)
	defer j.crash(t)
	j.assertEntries(t, makeEntries(1, 1, 4, 10))
}

func TestLostJournalIsDetectedAfterCrash(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(string) error{
		"deleted": os.Remove,
		"emptied": func(path string) error { return os.Truncate(path, 0) },
	} {
		for _, file := range journalFileNames {
			dir := t.TempDir()
			j := openLog(t, dir)
			mustStore(t, j, makeEntries(1, 1, 3, 10))
			if err := errors.Join(j.Close(), lose(filepath.Join(dir, file))); err != nil {
				t.Fatal(err)
			}
			j = openLog(t, dir) // after a clean shutdown, all entries are in bbolt
			j.assertEntries(t, makeEntries(1, 1, 3, 10))
			j.crash(t)
			if err := lose(filepath.Join(dir, file)); err != nil {
				t.Fatal(err)
			}
			for range 2 { // the second Open must report the loss too, even though the first Open has already failed
				if _, err := Open(dir); !errors.As(err, new(*CorruptionError)) {
					t.Fatalf("%s %s: got %v, want a CorruptionError", file, name, err)
				}
			}
		}
	}
}
