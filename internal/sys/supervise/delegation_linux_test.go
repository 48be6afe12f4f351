package supervise

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func TestDelegatedCgroup(t *testing.T) {
	user := cmp.Or(os.Geteuid(), 65534)
	for _, tt := range []struct {
		name, own, marked string
		uid               int
		want              string // "" if no cgroup is delegated
	}{
		{name: "owned by the user", own: "slice/unit", uid: user, want: "slice/unit"},
		{name: "after a restart in place", own: "slice/unit/agent", uid: user, want: "slice/unit"},
		{name: "owned by another user", own: "slice/unit", uid: user + 1},
		{name: "root without a mark", own: "."},
		{name: "root with a mark", own: "slice/unit/agent", marked: "slice/unit", want: "slice/unit"},
		{name: "under the user's systemd", own: "slice/unit", marked: "slice", uid: user},
	} {
		t.Run(tt.name, func(t *testing.T) {
			root := t.TempDir()
			for _, dir := range []string{"slice", "slice/unit", "slice/unit/agent"} {
				dir = filepath.Join(root, dir)
				if err := errors.Join(os.Mkdir(dir, 0o755), os.Chown(dir, user, -1)); err != nil {
					t.Fatal(err)
				}
			}
			if tt.marked != "" {
				if err := unix.Setxattr(filepath.Join(root, tt.marked), "user.delegate", []byte("1"), 0); err != nil {
					t.Skipf("the file system has no extended attributes: %v", err)
				}
			}

			got, err := delegatedCgroup(filepath.Join(root, tt.own), tt.uid)
			if strings.TrimPrefix(got, root+"/") != tt.want || (err == nil) != (tt.want != "") {
				t.Errorf("got %q, %v; want %q", got, err, tt.want)
			}
		})
	}
}

// blockClone3 makes clone3 fail on the calling thread, as RestrictNamespaces= does for a whole service.
func blockClone3() error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_CLONE3, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program))); errno != 0 {
		return errno
	}
	return nil
}

func TestRestrictNamespacesIsNamed(t *testing.T) {
	runtime.LockOSThread() // never unlocked, so that the thread and its filter end with the test
	if err := blockClone3(); err != nil {
		t.Skipf("cannot install a seccomp filter: %v", err)
	}
	if err := checkCloneIntoCgroup(); !errors.Is(err, errors.ErrUnsupported) || !strings.Contains(err.Error(), "RestrictNamespaces=") {
		t.Errorf("got %v, want an error that names RestrictNamespaces=", err)
	}
}
