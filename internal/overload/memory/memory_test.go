package memory

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestBudget(t *testing.T) {
	b := New(256 << 20)
	if got := b.ClampedShare(16, 1, 1<<40); got != 16<<20 {
		t.Errorf("ClampedShare = %d, want 16 MiB", got)
	}
	if b.ClampedShare(16, 20<<20, 1<<40) != 20<<20 || b.ClampedShare(2, 1, 1000) != 1000 {
		t.Error("ClampedShare ignored its minimum or maximum")
	}
	full := b.HeapLimit() / 5 * 4
	for _, step := range []struct {
		live int64
		want bool
	}{{1, false}, {full, false}, {full + 1, true}, {full, true}, {b.HeapLimit()/4*3 + 1, true}, {b.HeapLimit()/4*3 - 1, false}, {full, false}} {
		if b.observeHeap(step.live); b.NearLimit() != step.want {
			t.Errorf("with a live heap of %d bytes: NearLimit() = %v, want %v", step.live, b.NearLimit(), step.want)
		}
	}
	reg := prometheus.NewRegistry()
	b.RegisterMetrics(reg)
	if all, err := reg.Gather(); err != nil || len(all) != 3 {
		t.Errorf("got %d metrics and error %v, want 3 metrics", len(all), err)
	}
	if n := New(0).Limit(); n < MinBudgetBytes {
		t.Errorf("got a default limit of %d, want at least MinBudgetBytes", n)
	}
}

func TestAvailable(t *testing.T) {
	const meminfo = "MemTotal:        8388608 kB\nMemFree: 1 kB\n"
	for name, c := range map[string]struct {
		files map[string]string
		want  int64
	}{
		"no cgroup limit":       {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/\n"}, 6 << 30},
		"no files":              {nil, defaultAvailableBytes / 4 * 3},
		"version 2":             {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "268435456\n"}, 256 << 20},
		"MemoryHigh":            {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a\n", "sys/fs/cgroup/a/memory.max": "536870912\n", "sys/fs/cgroup/a/memory.high": "268435456\n"}, 256 << 20},
		"MemoryHigh of a slice": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.high": "max\n", "sys/fs/cgroup/a/memory.high": "268435456\n"}, 256 << 20},
		"container":             {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/docker/abc\n", "sys/fs/cgroup/memory.max": "268435456\n"}, 256 << 20},
		"version 1":             {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "5:cpu:/x\n4:memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "1073741824\n"}, 1 << 30},
		"version 1, unlimited":  {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "9223372036854771712\n"}, 6 << 30},
		"malformed files":       {map[string]string{"proc/meminfo": "MemTotal: x\n", "proc/self/cgroup": "nonsense\n"}, defaultAvailableBytes / 4 * 3},
	} {
		t.Run(name, func(t *testing.T) {
			root := t.TempDir()
			for path, text := range c.files {
				path = filepath.Join(root, path)
				if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			if got := availableBytesUnder(root); got != c.want {
				t.Errorf("got %d, want %d", got, c.want)
			}
		})
	}
}
