package logstore

import (
	"reflect"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"
)

// pageReleasingStore keeps the log file out of the process's resident memory.
//
// bbolt reads its file through a memory map, and each write reads the entries that precede it. The
// whole log would therefore become resident, although old entries are rarely read again.
type pageReleasingStore struct {
	*raftboltdb.BoltStore
	db *bbolt.DB
}

// withPageRelease returns a Backend that releases the mapped pages of s after each write.
func withPageRelease(s *raftboltdb.BoltStore) Backend {
	db := reflect.ValueOf(s).Elem().FieldByName("conn") // raft-boltdb has no accessor
	if !db.IsValid() || db.Type() != reflect.TypeFor[*bbolt.DB]() {
		return s // TestLogIsNotResident detects this case
	}
	return pageReleasingStore{BoltStore: s, db: (*bbolt.DB)(db.UnsafePointer())}
}

// StoreLogs implements raft.LogStore.
func (s pageReleasingStore) StoreLogs(logs []*raft.Log) error {
	defer s.releasePages()
	return s.BoltStore.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore.
func (s pageReleasingStore) DeleteRange(low, high uint64) error {
	defer s.releasePages()
	return s.BoltStore.DeleteRange(low, high)
}

// releasePages removes the file's pages from the page table. They stay in the kernel's page cache,
// and the next read maps them again. The map is read-only, so no data can be lost. A failure only
// leaves the pages resident.
func (s pageReleasingStore) releasePages() {
	_ = s.db.View(func(tx *bbolt.Tx) error { // the transaction keeps bbolt from moving the map
		_, _, _ = unix.Syscall(unix.SYS_MADVISE, s.db.Info().Data, uintptr(tx.Size()), unix.MADV_DONTNEED)
		return nil
	})
}
