package builtin

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Background work cannot simply be spared with KillMode=process. Stopping the unit would still delete the
// work's private /tmp, and nothing would kill a running attempt whose agent and supervisor have both died.

// killModeTimeout limits how long a job's result waits for systemd.
const killModeTimeout = 2 * time.Second

// serviceKillWarning returns a warning if stopping a systemd service kills the processes in a cgroup, or
// else "". An empty cgroupPath means the agent's own cgroup.
func serviceKillWarning(ctx context.Context, cgroupPath string) string {
	if cgroupPath == "" {
		cgroupPath = ownSystemdCgroup()
	}
	service := enclosingService(cgroupPath)
	if service == "" {
		return ""
	}
	manager := "--system"
	if strings.Contains(cgroupPath, "/user@") {
		manager = "--user"
	}
	ctx, cancel := context.WithTimeout(ctx, killModeTimeout)
	defer cancel()
	// If systemd does not answer, assume its default, which kills every process.
	out, _ := exec.CommandContext(ctx, "systemctl", manager, "show", "--value", "--property=KillMode", "--", service).Output()
	if mode := strings.TrimSpace(string(out)); mode == "process" || mode == "none" {
		return ""
	}
	return "background processes are still running, and will be killed when " + service +
		` stops or restarts; start them with systemd-run, or end the script with "wait"`
}

// ownSystemdCgroup returns this process's path in the cgroup hierarchy that systemd manages, or "".
func ownSystemdCgroup() string {
	groups, _ := os.ReadFile("/proc/self/cgroup") // exists only on Linux
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) == 3 && (fields[1] == "" || fields[1] == "name=systemd") {
			return fields[2]
		}
	}
	return ""
}

// enclosingService returns the innermost systemd unit in a cgroup's path if it is a service, or else "".
func enclosingService(cgroupPath string) string {
	for _, name := range slices.Backward(strings.Split(cgroupPath, "/")) {
		switch {
		case strings.HasSuffix(name, ".service"):
			return name
		case strings.HasSuffix(name, ".scope"):
			return ""
		}
	}
	return ""
}
