package datadir

import (
	"fmt"
	"os"
	"os/user"
	"path/filepath"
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
	if os.Geteuid() != 0 {
		return nil
	}
	for _, name := range []string{IdentityFile, filepath.Join(DatabaseDir, "CURRENT"), filepath.Join(RaftDir, "raft.db")} {
		info, err := os.Stat(filepath.Join(path, name))
		if err != nil {
			continue // the recovery handles missing files
		}
		stat, ok := info.Sys().(*syscall.Stat_t)
		if !ok || stat.Uid == 0 {
			continue
		}
		owner := strconv.FormatUint(uint64(stat.Uid), 10)
		sudoUser := "'#" + owner + "'"
		if u, err := user.LookupId(owner); err == nil {
			owner, sudoUser = u.Username, u.Username
		}
		return fmt.Errorf("the files in %s belong to the user %s, and a recovery as root would create files that this user cannot open; "+
			"run %s as that user, for example with `sudo -u %s`", path, owner, remedy.RecoverCommand(path), sudoUser)
	}
	return nil
}
