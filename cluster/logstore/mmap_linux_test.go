package logstore

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogIsNotResident(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	j := openLog(t, dir)
	defer j.Close()
	entries := makeEntries(1, 1, 8, 256<<10)
	for _, l := range entries {
		if err := j.Backend.StoreLog(l); err != nil {
			t.Fatal(err)
		}
	}
	j.assertEntries(t, entries)
	if err := j.Backend.StoreLogs(makeEntries(1, 9, 9, 1)); err != nil {
		t.Fatal(err)
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		t.Fatal(err)
	}
	_, mapping, _ := strings.Cut(string(smaps), filepath.Join(dir, FileName))
	_, rss, _ := strings.Cut(mapping, "Rss:")
	var kib int
	if _, err := fmt.Sscan(rss, &kib); err != nil || kib > 256 {
		t.Errorf("%d KiB of the log are resident (%v)", kib, err)
	}
}
