package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestCPUTimeAndMemoryCountDescendants(t *testing.T) {
	proc := t.TempDir()
	for _, p := range []struct{ pid, parent, ticks int }{
		{1, 0, 5000}, {10, 1, 1}, {11, 10, 20}, {12, 11, 300}, {20, 1, 4}, {30, 1, 9000},
	} {
		dir := filepath.Join(proc, fmt.Sprint(p.pid))
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		line := fmt.Sprintf("%d (x) S %d 0 0 0 0 0 0 0 0 0 %d 0 0 0 20", p.pid, p.parent, p.ticks) + strings.Repeat(" 0", 34)
		if err := os.WriteFile(filepath.Join(dir, "stat"), []byte(line), 0o600); err != nil {
			t.Fatal(err)
		}
		rollup := fmt.Sprintf("Rss: 99999 kB\nPss: %d kB\n", p.ticks)
		if err := os.WriteFile(filepath.Join(dir, "smaps_rollup"), []byte(rollup), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := proportionalMemory(proc, []int{10}); err != nil || got != 321<<10 {
		t.Errorf("got %d bytes, %v; want 321 KiB", got, err)
	}
	got, err := cpuTime(proc, []int{10, 20})
	if want := 3250 * time.Millisecond; err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	if _, err := cpuTime(proc, []int{10, 99}); err == nil {
		t.Error("cpuTime succeeded for a process that does not exist")
	}
}
