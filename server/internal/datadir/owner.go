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

	"github.com/orrery-io/orrery/internal/text/remedy"
)

// checkNodeUser returns an error if this process runs as root and the node's identity file belongs to
// another user. If there is no such file, it checks the owner of the directory.
func checkNodeUser(path string) error {
	entry := IdentityFile
	if _, err := os.Stat(filepath.Join(path, entry)); err != nil {
		entry = "."
	}
	owner, sudoUser := firstNonRootOwner(path, entry)
	if owner == "" || path == "" {
		return nil
	}

	if err := checkEmptyOrDataDir(path); err != nil {
		return err // never advise changing the owner of an unrelated directory
	}
	return fmt.Errorf("%s belongs to the user %s, and a node that runs as root would create files that this user cannot open; "+
		"start the node as that user, for example with `sudo -u %s`; to run it as root, first make root the owner of the directory and its files",
		filepath.Join(path, entry), owner, sudoUser)
}

// checkRecoveryUser returns an error if this process runs as root and the node's files belong to
// another user. A recovery by root would create files that the node could not open.
//
// It checks the owner of the files, not of the data directory. The directory may be a mount point,
// which often belongs to a different user than the node.
func checkRecoveryUser(path string) error {
	owner, sudoUser := firstNonRootOwner(path,
		IdentityFile, filepath.Join(DatabaseDir, "CURRENT"), filepath.Join(RaftDir, "raft.db"))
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
		files, markers := findRescueFilesAndMarkers(path)
		paths := sameDataDirPaths(slices.Concat(files, markers), func(f RescueFile) string { return f.Path })
		owner, sudoUser := firstNonRootOwner("", paths...)
		if owner == "" {
			return nil
		}
		return fmt.Errorf("the node that used %s ran as the user %s, and a rebuild as root would create files that this user cannot open; "+
			"create the directory with %s and run the command as that user, for example with `sudo -u %s`; if the node now runs as root, create the directory as root first",
			path, owner, remedy.CreateDataDirCommand(path, owner), sudoUser)
	}

	owner, sudoUser := firstNonRootOwner(path, ".")
	if owner == "" {
		return nil
	}
	return fmt.Errorf("%s belongs to the user %s, and a rebuild as root would create files that this user cannot open; "+
		"run the command as that user, for example with `sudo -u %s`; if the node runs as root, make root the owner of the directory first",
		path, owner, sudoUser)
}

// firstNonRootOwner returns the first owner other than root of the named entries in path, both as a name
// and as an argument for `sudo -u`. It returns "" if there is none or the process is not root.
func firstNonRootOwner(path string, names ...string) (owner, sudoUser string) {
	if os.Geteuid() != 0 {
		return "", ""
	}

	for _, name := range names {
		info, err := os.Stat(filepath.Join(path, name))
		if err != nil {
			continue // the recovery handles missing files
		}
		if ownerID(info) == 0 {
			continue
		}

		owner = userName(ownerID(info))
		if _, err := strconv.Atoi(owner); err == nil { // sudo needs a # before a numeric ID
			return owner, "'#" + owner + "'"
		}
		return owner, owner
	}
	return "", ""
}

// checkRescueOwner reports whether a process that runs as the user euid accepts the rescue file,
// rescue directory or loss marker at path. Anyone can forge one in a world-writable directory, so
// there it must belong to root, to euid or to the owner of the data directory.
//
// If euid is root and the data directory does not identify the node's user, checkRescueOwner accepts
// any other owner too, and returns that owner's name.
func checkRescueOwner(path, dataDir string, euid int) (unverifiedOwner string, accepted bool) {
	const worldWritable = 0o002
	if parent, err := os.Stat(filepath.Dir(path)); err == nil && parent.Mode().Perm()&worldWritable == 0 {
		return "", true
	}

	info, err := os.Lstat(path) // anyone can create a symbolic link to a file that root owns
	if err != nil {
		return "", false
	}

	owner := ownerID(info)
	nodeUser, known := dataDirOwner(dataDir)
	switch {
	case owner == 0, owner == euid, known && owner == nodeUser:
		return "", true
	case euid == 0 && !known:
		return userName(owner), true
	default:
		return "", false
	}
}

// dataDirOwner returns the owner of the data directory. The owner is unknown if the directory is
// missing, or if root is rebuilding it, because a rebuild creates a missing directory.
func dataDirOwner(path string) (uid int, known bool) {
	info, err := os.Stat(path)
	if err != nil {
		return 0, false
	}

	_, err = os.Lstat(filepath.Join(path, RebuildDir))
	isRootRebuilding := err == nil && ownerID(info) == 0
	return ownerID(info), !isRootRebuilding
}

// userName returns the name of a user, or the numeric ID if the user has no name.
func userName(uid int) string {
	id := strconv.Itoa(uid)
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}
