package supervise

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// agentCgroup is the name of the child cgroup that holds the agent itself.
const agentCgroup = "agent"

// delegatedCgroup returns the cgroup that an agent may manage if it runs in the cgroup own as the user uid.
func delegatedCgroup(own string, uid int) (string, error) {
	if filepath.Base(own) == agentCgroup && !isMarkedDelegated(own) && isDelegated(filepath.Dir(own), uid) {
		return filepath.Dir(own), nil // the agent moved itself here before it restarted or updated itself
	}
	if isDelegated(own, uid) {
		return own, nil
	}

	if uid == 0 {
		return "", errors.New("the agent's cgroup is not marked as delegated, so the agent cannot manage it; " +
			"set Delegate=yes in the agent's systemd unit, or pass a directory to --exec-cgroup")
	}
	return "", errors.New("the agent's cgroup is not delegated, so the agent cannot manage it; set Delegate=yes in the agent's systemd unit")
}

// isDelegated reports whether systemd has delegated a cgroup to the user uid.
func isDelegated(dir string, uid int) bool {
	if isMarkedDelegated(dir) {
		return true
	}

	// Before version 251, systemd sets no mark that a user other than root can read, but it makes that user the
	// cgroup's owner. Root owns every other cgroup, so its ownership proves nothing.
	var stat unix.Stat_t
	if uid == 0 || unix.Stat(dir, &stat) != nil || int(stat.Uid) != uid {
		return false
	}

	// A mark further up belongs to another manager, such as the user's own systemd. The user owns all of that
	// manager's cgroups, including those that it has not delegated.
	for dir != filepath.Dir(dir) {
		dir = filepath.Dir(dir)
		if isMarkedDelegated(dir) {
			return false
		}
	}
	return true
}

// isMarkedDelegated reports whether a cgroup has an extended attribute with which systemd marks delegation.
func isMarkedDelegated(dir string) bool {
	flag := make([]byte, 8)
	n, err := unix.Getxattr(dir, "user.delegate", flag)
	if err != nil {
		n, err = unix.Getxattr(dir, "trusted.delegate", flag)
	}
	return err == nil && string(flag[:n]) == "1"
}

// moveProcessesToLeaf moves all processes in a cgroup into its child agentCgroup.
func moveProcessesToLeaf(dir string) error {
	leaf := filepath.Join(dir, agentCgroup)
	if err := os.Mkdir(leaf, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}

	pids, err := os.ReadFile(filepath.Join(dir, "cgroup.procs"))
	if err != nil {
		return err
	}
	for pid := range strings.FieldsSeq(string(pids)) {
		if err := writeCgroupFile(leaf, "cgroup.procs", pid); err != nil && !errors.Is(err, unix.ESRCH) {
			return err
		}
	}
	return nil
}
