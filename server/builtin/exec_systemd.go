package builtin

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// killModeTimeout limits how long a job's result waits for systemd.
const killModeTimeout = 2 * time.Second

// serviceKillWarning returns a warning if stopping a systemd service kills the processes in a cgroup or
// deletes their /tmp, or else "". An empty cgroupPath means the agent's own cgroup.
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
	show := exec.CommandContext(ctx, "systemctl", manager, "show", "--property=KillMode,PrivateTmp", "--", service)
	output, _ := show.Output()
	properties := strings.Fields(string(output))

	var loss string
	switch {
	case len(properties) == 0: // without D-Bus, only root can query systemd
		loss = "will survive a restart of %s only if it has KillMode=process, as the packaged unit does"
	case !slices.Contains(properties, "KillMode=process") && !slices.Contains(properties, "KillMode=none"):
		loss = `will be killed when %s stops or restarts; start them with systemd-run, or end the script with "wait"`
	case !slices.Contains(properties, "PrivateTmp=no"):
		loss = "will lose their /tmp when %s stops or restarts; set PrivateTmp=no in that unit"
	default:
		return ""
	}
	return "background processes are still running, and " + fmt.Sprintf(loss, service)
}

// ownSystemdCgroup returns this process's path in the cgroup hierarchy that systemd manages, or "".
func ownSystemdCgroup() string {
	groups, _ := os.ReadFile("/proc/self/cgroup") // exists only on Linux
	for line := range strings.Lines(string(groups)) {
		// A line has the form ID:CONTROLLERS:PATH. The controllers are empty for cgroup v2.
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
