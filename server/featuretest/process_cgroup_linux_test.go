package featuretest

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// limitMemory moves the process into its own cgroup (v2 or v1), so that the kernel kills it if it
// exceeds limit bytes. If no cgroup can be created, the test relies on the measured peak memory
// instead.
func (c *childProcess) limitMemory(limit int64) {
	c.t.Helper()
	var fs unix.Statfs_t
	if err := unix.Statfs(c.t.TempDir(), &fs); err == nil && fs.Type == unix.TMPFS_MAGIC {
		c.t.Logf("a cgroup would count the node's files on tmpfs as memory; checking only the node's peak memory")
		return
	}
	pid := strconv.Itoa(c.PID())
	for _, g := range []struct{ parent, limit string }{
		{"/sys/fs/cgroup", "memory.max"},
		{"/sys/fs/cgroup/memory", "memory.limit_in_bytes"},
	} {
		dir := filepath.Join(g.parent, "orrery-test-"+pid)
		if err := os.Mkdir(dir, 0o755); err != nil {
			continue
		}
		write := func(name, text string) error {
			f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY, 0) // omit O_CREATE, so that the write fails if dir is not a cgroup
			if err != nil {
				return err
			}
			_, err = f.WriteString(text)
			return errors.Join(err, f.Close())
		}
		err := write(g.limit, strconv.FormatInt(limit, 10))
		if err == nil {
			_ = write("memory.swap.max", "0")
			err = write("cgroup.procs", pid)
		}
		if err != nil {
			_ = os.Remove(dir)
			continue
		}
		c.t.Logf("memory limited in %s", dir)
		c.t.Cleanup(func() {
			c.Kill()
			_ = os.Remove(dir)
		})
		return
	}
	c.t.Logf("cannot create a cgroup; checking only the node's peak memory")
}

// anonymousRSSBytes returns the resident memory of the process, excluding file-backed pages.
func (c *childProcess) anonymousRSSBytes() (n int64) {
	c.t.Helper()
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.PID()))
	if err != nil {
		return 0 // the process has exited, which other checks will report
	}
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "RssAnon:" {
			kib, err := strconv.ParseInt(f[1], 10, 64)
			if err != nil {
				c.t.Fatal(err)
			}
			n = kib << 10
		}
	}
	return n
}

// trackPeakMemory starts sampling the memory of the process. The returned function stops the
// sampling and returns the peak in bytes.
func (c *childProcess) trackPeakMemory() (peak func() int64) {
	stop, done := make(chan struct{}), make(chan int64)
	go func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		peakBytes := int64(0)
		for {
			peakBytes = max(peakBytes, c.anonymousRSSBytes())
			select {
			case <-stop:
				done <- peakBytes
				return
			case <-c.Exited:
				<-stop
				done <- peakBytes
				return
			case <-tick.C:
			}
		}
	}()
	return func() int64 { close(stop); return <-done }
}
