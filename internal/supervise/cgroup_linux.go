package supervise

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Cgroups are the control groups (version 2) that commands get, one each, below one folder.
type Cgroups struct {
	dir string
	// enabledControllers are the controllers that can limit something: memory, cpu, pids.
	enabledControllers map[string]bool
}

// CgroupLimits are what a control group may use; zero is without a limit.
type CgroupLimits struct {
	Memory    int64   // bytes, swap included
	CPUs      float64 // processors
	Processes int64   // threads count
}

// cgroupPrefix begins the names of the groups.
const cgroupPrefix = "orrery-"

// OpenCgroups returns the groups below a folder, which is made unless it is there. For "" that is
// the group of this process, if systemd has delegated it (Delegate=yes): the process moves into one
// below it, since only such may have processes that have none below them.
func OpenCgroups(dir string) (*Cgroups, error) {
	if dir == "" {
		own, err := prepareDelegatedCgroup()
		if err != nil {
			return nil, err
		}
		dir = own
	} else if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil, &os.PathError{Op: "look at", Path: dir, Err: err}
	}
	if fs.Type != unix.CGROUP2_SUPER_MAGIC {
		return nil, fmt.Errorf("%s is no control group of version 2", dir)
	}
	c := &Cgroups{dir: dir, enabledControllers: make(map[string]bool)}
	c.removeStale()
	return c, c.enableControllers()
}

// prepareDelegatedCgroup is the control group of this process, which is left to itself.
func prepareDelegatedCgroup() (string, error) {
	own, err := ownCgroup()
	if err != nil {
		return "", err
	}
	flag := make([]byte, 8)
	n, err := unix.Getxattr(own, "user.delegate", flag)
	if err != nil {
		n, err = unix.Getxattr(own, "trusted.delegate", flag)
	}
	if err != nil || string(flag[:n]) != "1" {
		return "", errors.New("the agent's control group is not delegated to it (Delegate=yes in its unit)")
	}
	leaf := filepath.Join(own, "agent")
	if err := os.Mkdir(leaf, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return "", err
	}
	all, err := os.ReadFile(filepath.Join(own, "cgroup.procs"))
	if err != nil {
		return "", err
	}
	for pid := range strings.FieldsSeq(string(all)) {
		if err := writeCgroupFile(leaf, "cgroup.procs", pid); err != nil && !errors.Is(err, unix.ESRCH) {
			return "", err
		}
	}
	return own, nil
}

// ownCgroup is the folder of the control group that this process is in.
func ownCgroup() (string, error) {
	mounts, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "", err
	}
	groups, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	for line := range strings.Lines(string(mounts)) {
		// proc_pid_mountinfo(5): field 5 is where it is, the type stands after a dash.
		before, after, _ := strings.Cut(line, " - ")
		f := strings.Fields(before)
		if !strings.HasPrefix(after, "cgroup2 ") || len(f) < 5 {
			continue
		}
		for group := range strings.Lines(string(groups)) {
			if path, ok := strings.CutPrefix(strings.TrimSpace(group), "0::"); ok {
				return filepath.Join(f[4], strings.TrimPrefix(path, f[3])), nil
			}
		}
	}
	return "", errors.New("this system has no control groups of version 2")
}

// enableControllers has the controllers work in the groups below.
func (cg *Cgroups) enableControllers() error {
	all, err := os.ReadFile(filepath.Join(cg.dir, "cgroup.controllers"))
	if err != nil {
		return err
	}
	for c := range strings.FieldsSeq(string(all)) {
		if c != "memory" && c != "cpu" && c != "pids" {
			continue
		}
		if err := writeCgroupFile(cg.dir, "cgroup.subtree_control", "+"+c); err != nil {
			return err
		}
		cg.enabledControllers[c] = true
	}
	return nil
}

// removeStale removes groups that were left behind and have no process any more.
func (cg *Cgroups) removeStale() {
	old, _ := filepath.Glob(filepath.Join(cg.dir, cgroupPrefix+"*"))
	for _, dir := range old {
		_ = unix.Rmdir(dir)
	}
}

// MissingController returns the controller that the limits need and the groups don't have, "" for none.
func (cg *Cgroups) MissingController(l CgroupLimits) string {
	switch {
	case l.Memory > 0 && (cg == nil || !cg.enabledControllers["memory"]):
		return "memory"
	case l.CPUs > 0 && (cg == nil || !cg.enabledControllers["cpu"]):
		return "cpu"
	case l.Processes > 0 && (cg == nil || !cg.enabledControllers["pids"]):
		return "pids"
	}
	return ""
}

// New makes a group with these limits, for Command.CgroupDir. RemoveCgroup removes it.
func (cg *Cgroups) New(l CgroupLimits) (string, error) {
	dir, err := os.MkdirTemp(cg.dir, cgroupPrefix)
	if err != nil {
		return "", err
	}
	set := func(file, value string) {
		if err == nil {
			err = writeCgroupFile(dir, file, value)
		}
	}
	if l.Memory > 0 {
		set("memory.max", strconv.FormatInt(l.Memory, 10))
		if _, statErr := os.Stat(filepath.Join(dir, "memory.swap.max")); statErr == nil {
			set("memory.swap.max", "0")
		}
		set("memory.oom.group", "1")
	}
	if l.CPUs > 0 {
		const period = 100_000 // microseconds
		set("cpu.max", fmt.Sprintf("%d %d", max(int64(l.CPUs*period), 1000), period))
	}
	if l.Processes > 0 {
		set("pids.max", strconv.FormatInt(l.Processes, 10))
	}
	if err != nil {
		RemoveCgroup(dir)
		return "", err
	}
	return dir, nil
}

// OutOfMemory reports whether something in the group was killed because of its limit.
func OutOfMemory(group string) bool {
	b, err := os.ReadFile(filepath.Join(group, "memory.events"))
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(b)) {
		if n, ok := strings.CutPrefix(strings.TrimSpace(line), "oom_kill "); ok {
			return n != "0"
		}
	}
	return false
}

// RemoveCgroup kills what is in a group, and removes it. "" is none.
func RemoveCgroup(group string) {
	if group == "" {
		return
	}
	// What was killed leaves the group when it has ended.
	for end := time.Now().Add(time.Second); ; time.Sleep(time.Millisecond) {
		err := removeCgroupTree(group)
		if !errors.Is(err, unix.EBUSY) || time.Now().After(end) {
			return
		}
		killCgroup(group)
	}
}

// removeCgroupTree removes a group and those that the command may have made below it.
func removeCgroupTree(group string) error {
	entries, _ := os.ReadDir(group)
	for _, e := range entries {
		if e.IsDir() {
			if err := removeCgroupTree(filepath.Join(group, e.Name())); err != nil {
				return err
			}
		}
	}
	return unix.Rmdir(group)
}

// killCgroup kills all processes of a group at once.
func killCgroup(group string) {
	if group != "" {
		_ = writeCgroupFile(group, "cgroup.kill", "1")
	}
}

// enterCgroup has the process begin in a group. Call cleanup after the fork.
func enterCgroup(attr *syscall.SysProcAttr, group string) (cleanup func(), err error) {
	if group == "" {
		return func() {}, nil
	}
	fd, err := unix.Open(group, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	attr.UseCgroupFD, attr.CgroupFD = true, fd
	return func() { _ = unix.Close(fd) }, nil
}

func writeCgroupFile(dir, file, text string) error {
	return os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644)
}

// dieWithParent has the kernel kill this process when the thread that has started it ends.
func dieWithParent() error {
	return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)
}
