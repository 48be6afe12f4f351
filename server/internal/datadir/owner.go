package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"github.com/orrery-io/orrery/internal/remedy"
)

// checkRecoveryUser returns an error if this process runs as root and the node's files belong to
// another user. A recovery by root would create files that the node could not open.
//
// It checks the owner of the files, not of the data directory. The directory may be a mount point,
// which often belongs to a different user than the node.
func checkRecoveryUser(path string) error {
	owner, sudoUser := foreignOwner(path, IdentityFile, filepath.Join(DatabaseDir, "CURRENT"), filepath.Join(RaftDir, "raft.db"))
	if owner == "" {
		return nil
	}
	return fmt.Errorf("the files in %s belong to the user %s, and a recovery as root would create files that this user cannot open; "+
		"run %s as that user, for example with `sudo -u %s`", path, owner, remedy.RecoverCommand(path), sudoUser)
}

// checkRebuildUser is like checkRecoveryUser for an empty directory, where only the directory's
// owner indicates which user runs the node. If the directory is missing, the owner of its rescue
// files does.
func checkRebuildUser(path string) error {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		files, markers := findRescues(path)
		owner, sudoUser := foreignOwner("", sameDataDirPaths(slices.Concat(files, markers))...)
		if owner == "" {
			return nil
		}
		return fmt.Errorf("the node that used %s ran as the user %s, and a rebuild as root would create files that this user cannot open; "+
			"create the directory with %s and run the command as that user, for example with `sudo -u %s`; if the node now runs as root, create the directory as root first",
			path, owner, remedy.CreateDataDirCommand(path, owner), sudoUser)
	}
	owner, sudoUser := foreignOwner(path, ".")
	if owner == "" {
		return nil
	}
	return fmt.Errorf("%s belongs to the user %s, and a rebuild as root would create files that this user cannot open; "+
		"run the command as that user, for example with `sudo -u %s`; if the node runs as root, make root the owner of the directory first", path, owner, sudoUser)
}

// foreignOwner returns the first owner other than root of the named entries in path, both as a name
// and as an argument for `sudo -u`. It returns "" if there is none or the process is not root.
func foreignOwner(path string, names ...string) (owner, sudoUser string) {
	if os.Geteuid() != 0 {
		return "", ""
	}
	for _, name := range names {
		info, err := os.Stat(filepath.Join(path, name))
		if err != nil {
			continue // the recovery handles missing files
		}
		stat, ok := info.Sys().(*syscall.Stat_t)
		if !ok || stat.Uid == 0 {
			continue
		}
		owner = userName(int(stat.Uid))
		if _, err := strconv.Atoi(owner); err == nil {
			return owner, "'#" + owner + "'"
		}
		return owner, owner
	}
	return "", ""
}

// userName returns the name of a user, or the numeric ID if the user has no name.
func userName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
