package logstore

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"
)

func TestJournalUsesDirectIOUntilAWriteIsRejected(t *testing.T) {
	dir := t.TempDir()
	probe, err := os.OpenFile(filepath.Join(dir, "probe"), os.O_CREATE|os.O_RDWR|unix.O_DIRECT, 0o600)
	if err != nil {
		t.Skip("the file system has no direct I/O")
	}
	defer probe.Close()
	if err := writeAtAndSync(probe, []byte("unaligned"), 1); err != nil {
		t.Errorf("no fallback to buffered I/O: %v", err)
	}

	log, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for i, size := range []int{1, 5000, 100_000, 3 << 20, 9 << 20, 1} {
		if err := log.StoreLog(&raft.Log{Index: uint64(i + 1), Term: 1, Data: make([]byte, size)}); err != nil {
			t.Fatal(err)
		}
	}
	for _, f := range log.(*journal).files {
		if flags, _ := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0); flags&unix.O_DIRECT == 0 {
			t.Errorf("%s fell back to buffered I/O", f.Name())
		}
	}
}
