package filetree

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

const (
	// aclAttribute is the extended attribute that holds a file's POSIX access control list (ACL).
	aclAttribute = "system.posix_acl_access"
	// maxAttributeBytes is XATTR_SIZE_MAX; see xattr(7).
	maxAttributeBytes = 64 << 10
)

// copyACL gives f the ACL of the file with the given name. If that file has none, it removes any ACL that
// f has inherited from its directory.
//
// Copying only the mode could grant access: if a file has an ACL, the group bits of its mode are the upper
// limit for the ACL's entries, not the permissions of its group. For the same reason, copyACL fails if
// mode, the new mode of f, would make Linux ignore the ACL while other users have access.
func copyACL(f *os.File, root *os.Root, name string, mode os.FileMode) error {
	acl := make([]byte, maxAttributeBytes)
	n, err := unix.Lgetxattr(filepath.Join(root.Name(), name), aclAttribute, acl)
	if err == nil {
		err = unix.Fsetxattr(int(f.Fd()), aclAttribute, acl[:n], 0)
		info, _ := f.Stat()
		wasEnforced := info == nil || info.Mode()&0o070 != 0
		bypassesACL := mode&0o070 == 0 && mode&0o007 != 0
		if err == nil && wasEnforced && bypassesACL {
			err = fmt.Errorf("the mode %04o would disable it", uint32(mode.Perm()))
		}
	} else if isMissingAttribute(err) {
		err = unix.Fremovexattr(int(f.Fd()), aclAttribute)
		if isMissingAttribute(err) {
			return nil
		}
	}

	if err != nil {
		return fmt.Errorf("cannot keep the ACL of the existing file (%w); delete the file first", err)
	}
	return nil
}

func isMissingAttribute(err error) bool {
	return errors.Is(err, unix.ENODATA) || errors.Is(err, unix.ENOTSUP)
}
