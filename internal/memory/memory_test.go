package memory

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
)

func TestPool(t *testing.T) {
	t.Run("enforces its limit", func(t *testing.T) {
		p := NewPool("x", 100)
		if !p.AcquireOrReject(60) || p.AcquireOrReject(41) || !p.AcquireOrReject(40) || p.UsedBytes() != 100 {
			t.Errorf("got %d used bytes, want 100 with only the second acquisition rejected", p.UsedBytes())
		}
		p.Release(40)
		if !p.AcquireOrReject(40) || p.rejectionCount.Load() != 1 {
			t.Errorf("got %d used bytes and %d rejections, want 100 and 1", p.UsedBytes(), p.rejectionCount.Load())
		}
	})
	t.Run("empty pool admits one oversized request", func(t *testing.T) {
		p := NewPool("x", 100)
		if !p.AcquireOrReject(1000) || p.AcquireOrReject(1) {
			t.Error("want the oversized request admitted and the next request rejected")
		}
	})
	t.Run("nil pool is unlimited", func(t *testing.T) {
		var p *Pool
		if !p.AcquireOrReject(1<<50) || p.AcquireWait(t.Context(), 1<<50) != nil || p.UsedBytes() != 0 {
			t.Error("a nil pool rejected a request or reported used bytes")
		}
		p.Release(1 << 50)
	})
	t.Run("AcquireWait blocks until bytes are released", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := NewPool("x", 100)
			p.AcquireOrReject(100)
			var got atomic.Int32
			for range 5 {
				go func() {
					if p.AcquireWait(t.Context(), 50) == nil {
						got.Add(1)
					}
				}()
			}
			synctest.Wait()
			if got.Load() != 0 {
				t.Fatalf("%d waiters acquired bytes from a full pool, want 0", got.Load())
			}
			p.Release(100)
			synctest.Wait()
			if got.Load() != 2 {
				t.Fatalf("%d waiters acquired bytes, want 2", got.Load())
			}
			p.Release(50)
			synctest.Wait()
			p.Release(50)
			synctest.Wait()
			p.Release(50)
			synctest.Wait()
			if got.Load() != 5 {
				t.Fatalf("%d waiters acquired bytes, want 5", got.Load())
			}
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			p.AcquireOrReject(100)
			if p.AcquireOrReject(1) || p.AcquireWait(ctx, 1) == nil {
				t.Error("acquired bytes from a full pool")
			}
		})
	})
}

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
			t.Errorf("with a live heap of %d bytes: Full() = %v, want %v", step.live, b.NearLimit(), step.want)
		}
	}
	b.NewPool("one", 1)
	b.NewPool("two", 2)
	reg := prometheus.NewRegistry()
	b.RegisterMetrics(reg)
	if all, err := reg.Gather(); err != nil || len(all) != 5 {
		t.Errorf("got %d metrics and error %v, want 5 metrics", len(all), err)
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
		"no cgroup limit":      {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/\n"}, 6 << 30},
		"no files":             {nil, defaultAvailableBytes / 4 * 3},
		"version 2":            {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/a/b\n", "sys/fs/cgroup/a/b/memory.max": "max\n", "sys/fs/cgroup/a/memory.max": "268435456\n"}, 256 << 20},
		"container":            {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "0::/docker/abc\n", "sys/fs/cgroup/memory.max": "268435456\n"}, 256 << 20},
		"version 1":            {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "5:cpu:/x\n4:memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "1073741824\n"}, 1 << 30},
		"version 1, unlimited": {map[string]string{"proc/meminfo": meminfo, "proc/self/cgroup": "4:memory:/x\n", "sys/fs/cgroup/memory/x/memory.limit_in_bytes": "9223372036854771712\n"}, 6 << 30},
		"malformed files":      {map[string]string{"proc/meminfo": "MemTotal: x\n", "proc/self/cgroup": "nonsense\n"}, defaultAvailableBytes / 4 * 3},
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
