package install

import (
	"fmt"
	"os"
	"path/filepath"
	"unsafe"

	"golang.org/x/sys/windows"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// ProtectDir creates a private directory, or returns an error if dir exists and is open to all users. Windows
// ignores file modes, and a directory outside a user's profile is normally readable, or even writable, by all.
func ProtectDir(dir string) error {
	dir = filepath.Clean(dir)
	if _, err := os.Stat(dir); err == nil {
		return checkPrivate(dir)
	}
	if checkPrivate(filepath.Dir(dir)) == nil {
		return os.MkdirAll(dir, 0o700) // inherits any access that was granted to a service account
	}
	return createPrivate(dir)
}

// allUsersEntry matches an entry of a security descriptor string that allows access to Everyone, Users,
// Authenticated Users, Interactive or Domain Users.
var allUsersEntry = lazyregexp.New(`\(A;[^)]*;(WD|BU|AU|IU|DU)\)`)

func checkPrivate(dir string) error {
	access, err := windows.GetNamedSecurityInfo(dir, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return fmt.Errorf("read the permissions of %s: %w", dir, err)
	}
	if list, _, _ := access.DACL(); list == nil || allUsersEntry().MatchString(access.String()) {
		return fmt.Errorf("all users of this machine can access the directory %s; specify one that does not exist yet, and Orrery makes it private", dir)
	}
	return nil
}

// createPrivate creates dir with access for only the current user, administrators and the system.
func createPrivate(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	token, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	access, err := windows.SecurityDescriptorFromString("D:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;" + token.User.Sid.String() + ")")
	if err != nil {
		return err
	}
	name, err := windows.UTF16PtrFromString(dir)
	if err != nil {
		return err
	}
	attributes := windows.SecurityAttributes{SecurityDescriptor: access}
	attributes.Length = uint32(unsafe.Sizeof(attributes))
	if err := windows.CreateDirectory(name, &attributes); err != nil {
		return &os.PathError{Op: "mkdir", Path: dir, Err: err}
	}
	return nil
}
