package atomicfs

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"syscall"
	"unsafe"
)

var (
	advapi32         = syscall.NewLazyDLL("advapi32.dll")
	getFileSecurity  = advapi32.NewProc("GetFileSecurityW")
	formatDescriptor = advapi32.NewProc("ConvertSecurityDescriptorToStringSecurityDescriptorW")
	parseDescriptor  = advapi32.NewProc("ConvertStringSecurityDescriptorToSecurityDescriptorW")
)

const (
	daclSecurityInformation = 4
	sddlRevision            = 1
	maxDescriptorSize       = 1 << 17
)

// openToAll matches a security descriptor string that has no access control list, or that allows access to
// Everyone, Users, Authenticated Users, Interactive or Domain Users.
var openToAll = regexp.MustCompile(`^$|NO_ACCESS_CONTROL|\(A;[^)]*;(WD|BU|AU|IU|DU)\)`)

// ProtectDir creates a private directory that Git ignores, or returns an error if dir exists and is open to all users.
// Windows ignores file modes, and a directory outside a user's profile is normally readable, or even writable, by all.
func ProtectDir(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(dir); err == nil {
		return checkPrivate(dir)
	}

	if err := os.MkdirAll(filepath.Dir(dir), 0o755); err != nil {
		return err
	}
	if err := createPrivate(dir, syscall.CreateDirectory); err != nil {
		return &os.PathError{Op: "mkdir", Path: dir, Err: err}
	}
	return IgnoreInGit(dir)
}

// Create creates a file that must not exist yet. If mode grants access only to the owner, the file is private
// even in a directory that is open to all users.
func Create(name string, mode os.FileMode) (*os.File, error) {
	if mode&0o077 != 0 {
		return os.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_EXCL, mode)
	}

	var file syscall.Handle
	err := createPrivate(name, func(path *uint16, attributes *syscall.SecurityAttributes) (err error) {
		file, err = syscall.CreateFile(path, syscall.GENERIC_READ|syscall.GENERIC_WRITE, syscall.FILE_SHARE_READ,
			attributes, syscall.CREATE_NEW, syscall.FILE_ATTRIBUTE_NORMAL, 0)
		return err
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(file), name), nil
}

func checkPrivate(dir string) error {
	access, err := readAccessList(dir)
	if err != nil {
		return fmt.Errorf("read the permissions of %s: %w", dir, err)
	}
	if openToAll.MatchString(access) {
		return fmt.Errorf("all users of this machine can access the directory %s; specify one that does not exist yet, and Orrery makes it private", dir)
	}
	return nil
}

// readAccessList returns a file's access control list as a security descriptor string.
func readAccessList(name string) (string, error) {
	path, err := syscall.UTF16PtrFromString(name)
	if err != nil {
		return "", err
	}

	descriptor := new([maxDescriptorSize]byte)
	var size uint32
	ok, _, err := getFileSecurity.Call(uintptr(unsafe.Pointer(path)), daclSecurityInformation,
		uintptr(unsafe.Pointer(descriptor)), maxDescriptorSize, uintptr(unsafe.Pointer(&size)))
	if ok == 0 {
		return "", err
	}

	var text *uint16
	ok, _, err = formatDescriptor.Call(uintptr(unsafe.Pointer(descriptor)), sddlRevision, daclSecurityInformation,
		uintptr(unsafe.Pointer(&text)), uintptr(unsafe.Pointer(&size)))
	if ok == 0 {
		return "", err
	}
	defer syscall.LocalFree(syscall.Handle(unsafe.Pointer(text)))
	return syscall.UTF16ToString(unsafe.Slice(text, size)), nil
}

// createPrivate calls create with attributes that grant access to only the system, administrators, the current
// user and the owner (S-1-3-4), who may be another account on a file server.
func createPrivate(name string, create func(*uint16, *syscall.SecurityAttributes) error) error {
	path, err := syscall.UTF16PtrFromString(name)
	if err != nil {
		return err
	}
	// In a private directory, inherit its permissions instead. That keeps any access that was granted to a
	// service account.
	if checkPrivate(filepath.Dir(name)) == nil {
		return create(path, nil)
	}

	user, err := currentUserSID()
	if err != nil {
		return err
	}
	// A protected list (D:P) whose entries allow (A) full access (FA), and are inherited by files and directories (OICI).
	text, err := syscall.UTF16PtrFromString("D:P(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;" + user + ")(A;OICI;FA;;;S-1-3-4)")
	if err != nil {
		return err
	}

	var attributes syscall.SecurityAttributes
	attributes.Length = uint32(unsafe.Sizeof(attributes))
	ok, _, err := parseDescriptor.Call(uintptr(unsafe.Pointer(text)), sddlRevision,
		uintptr(unsafe.Pointer(&attributes.SecurityDescriptor)), 0)
	if ok == 0 {
		return err
	}
	defer syscall.LocalFree(syscall.Handle(attributes.SecurityDescriptor))
	return create(path, &attributes)
}

func currentUserSID() (string, error) {
	token, err := syscall.OpenCurrentProcessToken()
	if err != nil {
		return "", err
	}
	defer token.Close()

	user, err := token.GetTokenUser()
	if err != nil {
		return "", err
	}
	return user.User.Sid.String()
}
