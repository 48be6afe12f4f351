package filetree

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// readableByOneUser returns an ACL that lets user 12345 read a file, but not the file's group. The format
// is defined in linux/posix_acl_xattr.h.
func readableByOneUser() []byte {
	const owner, user, group, mask, other, noID = 1, 2, 4, 16, 32, ^uint32(0)
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{owner, 6, noID}, {user, 4, 12345}, {group, 0, noID}, {mask, 4, noID}, {other, 0, noID}} {
		acl = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(acl, e[0]|e[1]<<16), e[2])
	}
	return acl
}

func TestReplacingAFileKeepsItsACL(t *testing.T) {
	for name, c := range map[string]struct {
		path, attribute string
		want            []byte
	}{
		"the file has an ACL":             {"file", aclAttribute, readableByOneUser()},
		"its directory has a default ACL": {".", "system.posix_acl_default", nil},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			root, err := os.OpenRoot(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer root.Close()
			if err := root.WriteFile("file", nil, 0o640); err != nil {
				t.Fatal(err)
			}
			if err := unix.Setxattr(filepath.Join(dir, c.path), c.attribute, readableByOneUser(), 0); err != nil {
				t.Skipf("the file system does not support this ACL: %v", err)
			}
			sum, _, _ := Checksum(t.Context(), strings.NewReader(""))
			part, err := OpenPart(root, "file", sum, 0)
			if err != nil {
				t.Fatal(err)
			}
			if err := part.Commit(t.Context(), 0o640); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, maxAttributeBytes)
			n, err := unix.Getxattr(filepath.Join(dir, "file"), aclAttribute, got)
			if err != nil && !errors.Is(err, unix.ENODATA) || !bytes.Equal(got[:max(n, 0)], c.want) {
				t.Errorf("got the ACL %x and the error %v, want %x", got[:max(n, 0)], err, c.want)
			}
		})
	}
}

func TestReplacingAFileDoesNotDisableItsACL(t *testing.T) {
	dir := t.TempDir()
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	if err := root.WriteFile("file", nil, 0o640); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setxattr(filepath.Join(dir, "file"), aclAttribute, readableByOneUser(), 0); err != nil {
		t.Skipf("the file system does not support this ACL: %v", err)
	}
	sum, _, _ := Checksum(t.Context(), strings.NewReader(""))
	part, err := OpenPart(root, "file", sum, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := part.Commit(t.Context(), 0o604); err == nil || !strings.Contains(err.Error(), "would disable") {
		t.Errorf("got %v, want an error about the ACL", err)
	}
}
