package smoke

import (
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/windows"
)

func publicDir(t *testing.T) string {
	t.Helper()
	public := tempDir(t)
	everyone, err := windows.SecurityDescriptorFromString("D:(A;OICI;FA;;;WD)")
	check(t, err)
	list, _, err := everyone.DACL()
	check(t, err)
	check(t, windows.SetNamedSecurityInfo(public, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION, nil, nil, list, nil))
	return public
}

func TestAgentFilesArePrivate(t *testing.T) {
	public := publicDir(t)
	for flag, path := range map[string]string{"--outbox": public, "--key-file": filepath.Join(public, "key")} {
		out, _ := command(t, agentArgs(t, "--addr", "127.0.0.1:1", flag, path)...).CombinedOutput()
		if !strings.Contains(string(out), "all users of this machine") {
			t.Errorf("with %s, the agent printed:\n%s", flag, out)
		}
	}

	outbox := filepath.Join(public, "outbox")
	startAgent(t, "--addr", "127.0.0.1:1", "--outbox", outbox)
	awaitFile(t, filepath.Join(outbox, "owner"))
	checkPrivate(t, outbox)
}

func TestGeneratedKeyIsPrivate(t *testing.T) {
	key := filepath.Join(publicDir(t), "key")
	orrery(t, "cluster", "key", "--out", key)
	checkPrivate(t, key)
}

func checkPrivate(t *testing.T, path string) {
	t.Helper()
	access, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	check(t, err)
	if strings.Contains(access.String(), ";WD)") {
		t.Errorf("everyone can access %s: %s", path, access)
	}
}
