package supervise

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// cgroupPrefix is the name prefix of the cgroups created for commands.
const cgroupPrefix = "orrery-"

// OpenCgroups returns a Cgroups that creates cgroups under dir. It creates dir if necessary.
//
// If dir is "", OpenCgroups uses this process's own cgroup, which systemd must have delegated
// (Delegate=yes). It then moves this process into a child cgroup, because cgroup v2 allows
// processes only in leaf cgroups.
//
// If this process cannot start commands in a cgroup, the error wraps [errors.ErrUnsupported].
func OpenCgroups(dir string) (_ *Cgroups, err error) {
	usesOwn := dir == ""
	if usesOwn {
		dir, err = ownCgroup()
		if err != nil {
			return nil, err
		}
		dir, err = delegatedCgroup(dir, os.Geteuid())
		if err != nil {
			return nil, err
		}
	} else if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}

	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return nil, &os.PathError{Op: "statfs", Path: dir, Err: err}
	}
	if fs.Type != unix.CGROUP2_SUPER_MAGIC {
		return nil, fmt.Errorf("%s is not a cgroup v2 directory", dir)
	}

	if err := checkCloneIntoCgroup(); err != nil {
		return nil, err
	}
	if usesOwn {
		if err := moveProcessesToLeaf(dir); err != nil {
			return nil, err
		}
	}

	cgroups := &Cgroups{dir: dir, enabledControllers: make(map[string]bool)}
	cgroups.removeStale()
	return cgroups, cgroups.enableControllers()
}

// checkCloneIntoCgroup returns an error if this process cannot start a process in a cgroup. It requests one in a
// cgroup whose descriptor is not open, which a kernel with that ability rejects with EBADF.
func checkCloneIntoCgroup() error {
	_, err := syscall.ForkExec("/", nil, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: math.MaxInt32}})
	// Linux 5.3 to 5.6 have clone3, but reject its cgroup argument with E2BIG.
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) || errors.Is(err, unix.E2BIG) {
		return fmt.Errorf("cannot start commands in a cgroup with clone3 (%w); "+
			"remove RestrictNamespaces= from the agent's systemd unit, and use Linux 5.7 or later", errors.ErrUnsupported)
	}
	return nil
}

// ownCgroup returns the directory of this process's cgroup.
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
		// Each line has the format described in proc_pid_mountinfo(5). fields[3] is the mount's root,
		// and fields[4] is the mount point. The file system type is the first field after the dash.
		before, after, _ := strings.Cut(line, " - ")
		fields := strings.Fields(before)
		if !strings.HasPrefix(after, "cgroup2 ") || len(fields) < 5 {
			continue
		}
		for group := range strings.Lines(string(groups)) {
			// The line for cgroup v2 starts with "0::". Its path includes the mount's root, which the mount point
			// replaces.
			if path, ok := strings.CutPrefix(strings.TrimSpace(group), "0::"); ok {
				return filepath.Join(fields[4], strings.TrimPrefix(path, fields[3])), nil
			}
		}
	}
	return "", errors.New("cgroup v2 is not available on this system")
}

// enableControllers enables the available memory, cpu and pids controllers for child cgroups.
func (cg *Cgroups) enableControllers() error {
	available, err := os.ReadFile(filepath.Join(cg.dir, "cgroup.controllers"))
	if err != nil {
		return err
	}
	for controller := range strings.FieldsSeq(string(available)) {
		if controller != "memory" && controller != "cpu" && controller != "pids" {
			continue
		}
		if err := writeCgroupFile(cg.dir, "cgroup.subtree_control", "+"+controller); err != nil {
			return err
		}
		cg.enabledControllers[controller] = true
	}
	return nil
}

// removeStale removes leftover cgroups that contain no processes.
func (cg *Cgroups) removeStale() {
	old, _ := filepath.Glob(filepath.Join(cg.dir, cgroupPrefix+"*"))
	for _, dir := range old {
		_ = unix.Rmdir(dir)
	}
}

// New creates a cgroup with the given limits and returns its directory, for use as
// Command.CgroupDir. Remove it with RemoveCgroup.
func (cg *Cgroups) New(limits CgroupLimits) (string, error) {
	dir, err := os.MkdirTemp(cg.dir, cgroupPrefix)
	if err != nil {
		return "", err
	}
	set := func(file, value string) {
		if err == nil {
			err = writeCgroupFile(dir, file, value)
		}
	}

	if limits.Memory > 0 {
		set("memory.max", strconv.FormatInt(limits.Memory, 10))
		// limits.Memory includes swap, but memory.max does not, so forbid swapping if the kernel accounts for it.
		if _, statErr := os.Stat(filepath.Join(dir, "memory.swap.max")); statErr == nil {
			set("memory.swap.max", "0")
		}
		set("memory.oom.group", "1") // running out of memory kills all of the command's processes
	}
	if limits.CPUs > 0 {
		const period = 100_000 // microseconds
		// The kernel rejects a quota below 1000 microseconds.
		set("cpu.max", fmt.Sprintf("%d %d", max(int64(limits.CPUs*period), 1000), period))
	}
	if limits.Processes > 0 {
		set("pids.max", strconv.FormatInt(limits.Processes, 10))
	}

	if err != nil {
		RemoveCgroup(dir)
		return "", err
	}
	return dir, nil
}

// OutOfMemory reports whether the OOM killer has killed a process in the cgroup.
func OutOfMemory(group string) bool {
	events, err := os.ReadFile(filepath.Join(group, "memory.events"))
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(events)) {
		if kills, ok := strings.CutPrefix(strings.TrimSpace(line), "oom_kill "); ok {
			return kills != "0"
		}
	}
	return false
}

// RemoveCgroup kills all processes in a cgroup and removes it. It does nothing if the cgroup's path
// is "".
func RemoveCgroup(group string) {
	if group == "" {
		return
	}
	// Retry, because a killed process stays in the cgroup until it has exited.
	deadline := time.Now().Add(time.Second)
	for {
		err := removeCgroupTree(group)
		if !errors.Is(err, unix.EBUSY) || time.Now().After(deadline) {
			return
		}
		killCgroup(group)
		time.Sleep(time.Millisecond)
	}
}

// removeCgroupTree removes a cgroup and any child cgroups that the command created.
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

// killCgroup kills all processes in a cgroup.
func killCgroup(group string) {
	if group != "" {
		_ = writeCgroupFile(group, "cgroup.kill", "1")
	}
}

// enterCgroup configures attr to start the process in a cgroup. Call cleanup after the fork.
func enterCgroup(attr *syscall.SysProcAttr, group string) (cleanup func(), err error) {
	if group == "" {
		return func() {}, nil
	}
	fd, err := unix.Open(group, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	attr.UseCgroupFD = true
	attr.CgroupFD = fd
	return func() { _ = unix.Close(fd) }, nil
}

func writeCgroupFile(dir, file, text string) error {
	return os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644)
}

// dieWithParent asks the kernel to kill this process if its parent thread (the thread that forked
// it) exits.
func dieWithParent() error {
	return unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0)
}
