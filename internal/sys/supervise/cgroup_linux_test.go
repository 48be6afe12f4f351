package supervise

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestCgroupLimitsAreWritten(t *testing.T) {
	c := &Cgroups{dir: t.TempDir(), enabledControllers: map[string]bool{"memory": true, "cpu": true}}
	if missing := c.MissingController(CgroupLimits{Memory: 1, CPUs: 1, Processes: 1}); missing != "pids" {
		t.Errorf("got missing controller %q, want pids", missing)
	}
	dir, err := c.New(CgroupLimits{Memory: 64 << 20, CPUs: 1.5, Processes: 7})
	if err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"memory.max": "67108864", "memory.oom.group": "1", "cpu.max": "150000 100000", "pids.max": "7"} {
		if got, err := os.ReadFile(filepath.Join(dir, file)); string(got) != want {
			t.Errorf("%s has the wrong contents: got %q, %v", file, got, err)
		}
	}
	if OutOfMemory(dir) {
		t.Error("OutOfMemory = true without any events, want false")
	}
	if err := writeCgroupFile(dir, "memory.events", "low 0\noom 2\noom_kill 2\n"); err != nil {
		t.Fatal(err)
	}
	if !OutOfMemory(dir) {
		t.Error("OutOfMemory = false after an oom_kill event, want true")
	}
}

func TestOpenCgroupsRejectsOtherDirectories(t *testing.T) {
	if _, err := OpenCgroups(t.TempDir()); err == nil || !strings.Contains(err.Error(), "not a cgroup v2 directory") {
		t.Errorf("got %v, want an error that the directory is not a cgroup", err)
	}
}

// TestCommandRunsInItsCgroup is skipped unless the cgroup hierarchy is writable.
func TestCommandRunsInItsCgroup(t *testing.T) {
	testenv.RequireProgram(t, "setsid")
	own, err := ownCgroup()
	if err != nil {
		t.Skipf("this process is not in a cgroup v2 hierarchy: %v", err)
	}
	dir := filepath.Join(own, "orrery-test-"+strconv.Itoa(os.Getpid()))
	c, err := OpenCgroups(dir)
	if err != nil {
		t.Skipf("cgroups are not writable: %v", err)
	}
	defer func() {
		if err := removeCgroupTree(dir); err != nil {
			t.Errorf("removing the test's cgroup: %v", err)
		}
	}()
	group, err := c.New(CgroupLimits{})
	if err != nil {
		t.Fatal(err)
	}
	out, err := os.CreateTemp(t.TempDir(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	exit, err := new(Pool).Run(&Command{
		Path: "/bin/sh", Argv: []string{"sh", "-c", `cat /proc/self/cgroup; setsid sleep 3600 & :`}, Dir: "/", Stdout: out, Stderr: out, CgroupDir: group,
		Limits: map[string]uint64{"nofile": 100},
	}, Lifetime{
		Deadline:  func() (Time, <-chan struct{}) { return noDeadline, nil },
		OnStarted: func() {},
	})
	if err != nil || exit.Code != 0 || !exit.KilledLeftoverChildren {
		t.Errorf("got %+v, %v; want exit code 0 and KilledLeftoverChildren", exit, err)
	}
	output, err := os.ReadFile(out.Name())
	if err != nil || !strings.Contains(string(output), filepath.Base(dir)+"/"+filepath.Base(group)+"\n") {
		t.Errorf("command ran in cgroup %s, %v; want the new cgroup", output, err)
	}
	RemoveCgroup(group)
	if _, err := os.Stat(group); err == nil {
		t.Error("the cgroup still exists after RemoveCgroup")
	}
}
