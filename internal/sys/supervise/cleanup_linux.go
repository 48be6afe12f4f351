package supervise

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// detachedName is the process name of a detached supervisor. Linux allows 15 bytes.
const detachedName = "orrery-detached"

// markDetached exempts this supervisor and its descendants from cleanUpService.
func markDetached() {
	// After HideProcess, only root can write to /proc/self/comm.
	_ = os.WriteFile(fmt.Sprintf("/proc/self/task/%d/comm", os.Getpid()), []byte(detachedName), 0)
}

// cleanUpService runs as the ExecStopPost command of a systemd service with KillMode=process. It kills
// all of the service's processes except detached ones, so it covers commands whose supervisor has died.
func cleanUpService() error {
	dir, err := ownCgroup()
	if err != nil {
		dir = ownLegacyCgroup()
	}
	dir = strings.TrimSuffix(dir, "/.control") // where systemd runs the helpers of a delegated service
	if os.Getenv("SERVICE_RESULT") == "" || !strings.HasSuffix(dir, ".service") {
		return errors.New("this is an internal helper for ExecStopPost in a systemd service; do not run it directly")
	}
	return errors.Join(killAttached(dir), disableControllers(dir))
}

// ownLegacyCgroup returns this process's directory in systemd's cgroup v1 hierarchy.
func ownLegacyCgroup() string {
	groups, _ := os.ReadFile("/proc/self/cgroup")
	_, rest, _ := strings.Cut(string(groups), ":name=systemd:")
	path, _, _ := strings.Cut(rest, "\n")
	return filepath.Join("/sys/fs/cgroup/systemd", path)
}

// killAttached kills the other processes under a cgroup that are not detached, and waits for them to exit.
func killAttached(dir string) error {
	deadline := time.Now().Add(orphanKillTimeout / 2)
	for {
		var remaining []int
		for _, group := range cgroupTree(dir) {
			remaining = append(remaining, signalAttached(group)...)
		}
		if len(remaining) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("cannot kill the processes %v", remaining)
		}
		time.Sleep(pollInterval)
	}
}

// signalAttached sends SIGKILL to the processes of one cgroup that are not detached. It returns them,
// including any that it could not classify, so that the caller can check again.
func signalAttached(group string) (remaining []int) {
	list, _ := os.ReadFile(filepath.Join(group, "cgroup.procs"))
	pids := strings.Fields(string(list))
	killed := 0

	for _, field := range pids {
		pid, _ := strconv.Atoi(field)
		detached, err := isDetached(pid)
		if detached || pid <= 0 || pid == os.Getpid() {
			continue
		}
		remaining = append(remaining, pid)
		if err == nil && unix.Kill(pid, unix.SIGKILL) == nil {
			killed++
		}
	}

	// A command may fork faster than its processes can be listed and killed one by one. If this is a command's
	// cgroup and holds nothing that must survive, have the kernel kill the whole cgroup at once.
	name := filepath.Base(group)
	isCommand := strings.HasPrefix(name, cgroupPrefix) && !strings.HasSuffix(name, ".service")
	if isCommand && killed > 0 && len(remaining) == len(pids) {
		killCgroup(group)
	}
	return remaining
}

// isDetached reports whether a process is a detached supervisor or descends from one. It returns an
// error if the process or an ancestor has just exited.
func isDetached(pid int) (bool, error) {
	for pid > 1 {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return false, err
		}
		if strings.HasPrefix(string(status), "Name:\t"+detachedName+"\n") {
			return true, nil
		}

		_, parent, _ := strings.Cut(string(status), "\nPPid:")
		if _, err := fmt.Sscan(parent, &pid); err != nil {
			return false, err
		}
		if pid == 0 {
			return false, unix.ESRCH
		}
	}
	return false, nil
}

// disableControllers lets systemd start the next agent in a cgroup that detached processes keep in
// existence. Cgroup v2 allows no process in a cgroup that enables controllers for its children.
func disableControllers(dir string) error {
	var errs []error
	for _, group := range slices.Backward(cgroupTree(dir)) {
		enabled, _ := os.ReadFile(filepath.Join(group, "cgroup.subtree_control"))
		if names := strings.Fields(string(enabled)); len(names) > 0 {
			errs = append(errs, writeCgroupFile(group, "cgroup.subtree_control", "-"+strings.Join(names, " -")))
		}
	}
	return errors.Join(errs...)
}

// cgroupTree returns a cgroup and its descendants, parents first.
func cgroupTree(dir string) (groups []string) {
	_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			groups = append(groups, path)
		}
		return nil
	})
	return groups
}
