package builtin

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// startFileAgentWithSymlinks starts an agent whose file handlers are confined to the directory
// returned as jail. That directory contains symbolic links to a second directory, which is returned
// as outside.
func startFileAgentWithSymlinks(t *testing.T) (n *fakeNode, jail, outside string) {
	t.Helper()
	top := t.TempDir()
	jail, outside = filepath.Join(top, "jail"), filepath.Join(top, "outside")
	for _, dir := range []string{jail, outside} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for name, to := range map[string]string{"up": "..", "abs": outside, "file": filepath.Join(outside, "secret")} {
		if err := os.Symlink(to, filepath.Join(jail, name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(outside, "secret"), []byte("orr_secret"), 0o644); err != nil {
		t.Fatal(err)
	}
	n = startAgentWithHandlers(t, func(a *agent.Agent) {
		if err := RegisterFile(a, FileConfig{Dir: jail}); err != nil {
			t.Fatal(err)
		}
	})
	return n, jail, outside
}

func TestFilePathsCannotEscapeRoot(t *testing.T) {
	t.Parallel()
	n, jail, outside := startFileAgentWithSymlinks(t)
	for _, name := range []string{"../outside/secret", "/etc/passwd", "abs/secret", "up/outside/secret", "file", "a/../../outside/secret", "..", "a\x00b", `..\outside`} {
		for _, typ := range []string{"file.get", "file.put", "file.list", "file.delete", "file.info"} {
			o := n.runJob(typ, fmt.Sprintf(`{"path":%q%s}`, strings.ReplaceAll(name, "\x00", "\\u0000"), map[bool]string{true: `,"data":"x"`}[typ == "file.put"]))
			if strings.Contains(string(o.Result.Result)+string(o.ResultBytes), "orr_secret") {
				t.Errorf("%s of %q read a file outside the root", typ, name)
			}
		}
	}
	// Overwriting or deleting a symbolic link must not affect its target.
	if b, err := os.ReadFile(filepath.Join(outside, "secret")); err != nil || string(b) != "orr_secret" {
		t.Errorf("the outside file was changed: content %q, error %v", b, err)
	}
	if left, _ := filepath.Glob(filepath.Join(outside, "*")); len(left) != 1 {
		t.Errorf("got outside files %s, want only the secret", left)
	}
	if _, err := os.Stat(jail); err != nil {
		t.Error(err)
	}
}

func TestFileChunkedTransfer(t *testing.T) {
	t.Parallel()
	n, jail, _ := startFileAgentWithSymlinks(t)
	data := strings.Repeat("0123456789", 10)
	sum := sha256.Sum256([]byte(data))
	part := func(offset int, text string) string {
		return fmt.Sprintf(`{"path":"a/b","size":100,"sha256":"%x","offset":%d,"mode":"750","data":{"base64":%q}}`, sum, offset, base64.StdEncoding.EncodeToString([]byte(text)))
	}
	for _, step := range []struct{ name, payload, want string }{
		{"probe before any data", part(0, ""), `"received":0,"done":false`},
		{"first part", part(0, data[:40]), `"received":40,"done":false`},
		{"probe after an interruption", part(0, ""), `"received":40,"done":false`},
		{"overlapping part", part(30, data[30:70]), `"received":70,"done":false`},
		{"last part", part(70, data[70:]), `"received":100,"done":true,"sha256":"` + hex.EncodeToString(sum[:])},
	} {
		if _, err := os.Stat(filepath.Join(jail, "a", "b")); err == nil {
			t.Errorf("%s: the file exists before the upload is complete", step.name)
		}
		if o := n.runJob("file.put", step.payload); o.Error != nil || !strings.Contains(string(o.Result.Result), step.want) {
			t.Errorf("%s: got %s %+v", step.name, o.Result.Result, o.Error)
		}
	}
	info, err := os.Stat(filepath.Join(jail, "a", "b"))
	if err != nil || info.Size() != 100 || info.Mode().Perm() != 0o750 {
		t.Errorf("got %+v, %v", info, err)
	}
	assertFailure(t, n.runJob("file.put", strings.Replace(part(0, strings.Repeat("x", 100)), "a/b", "a/c", 1)), "checksum", "upload the whole file again")
	if all, _ := os.ReadDir(filepath.Join(jail, "a")); len(all) != 1 {
		t.Errorf("got directory entries %v, want only the uploaded file", all)
	}
	assertFailure(t, n.runJob("file.put", part(60, data[60:])), "file", "only 0 bytes")
	assertFailure(t, n.runJob("file.put", part(90, data)), "bad_payload", "extends past the file size")
	assertFailure(t, n.runJob("file.put", `{"path":"x","offset":5,"data":"y"}`), "bad_payload", "of the whole file")
	assertFailure(t, n.runJob("file.put", `{"path":"x","data":"y","data_sha256":"00"}`), "checksum", "data_sha256")
	assertFailure(t, n.runJob("file.put", `{"path":"x","data":"y","mode":"u+s"}`), "bad_payload", "644")
}

func TestFileListPagination(t *testing.T) {
	t.Parallel()
	n, jail, _ := startFileAgentWithSymlinks(t)
	want := 0
	for _, dir := range []string{"a", "a-b", "a/c"} {
		if err := os.Mkdir(filepath.Join(jail, dir), 0o755); err != nil {
			t.Fatal(err)
		}
		want++
		for i := range 450 {
			if err := os.WriteFile(filepath.Join(jail, dir, fmt.Sprint("f", i)), nil, 0o644); err != nil {
				t.Fatal(err)
			}
			want++
		}
	}
	seen, after := map[string]bool{}, ""
	for range 3 {
		o := n.runJob("file.list", fmt.Sprintf(`{"recursive":true,"after":%q}`, after))
		if o.Error != nil {
			t.Fatal(o.Error)
		}
		l := decodeResult[FileList](t, o)
		for _, f := range l.Files {
			if seen[f.Path] {
				t.Errorf("%s is listed twice", f.Path)
			}
			seen[f.Path] = true
		}
		if after = l.Next; after == "" {
			break
		}
	}
	if len(seen) != want+3 || after != "" {
		t.Errorf("got %d entries, want %d plus 3 links; next is %q", len(seen), want, after)
	}
}

func TestFilePutSyncsNewDirectories(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer root.Close()
	var synced []string
	f := &fileHandler{rootDir: root, syncDir: func(_ *os.Root, name string) { synced = append(synced, name) }}
	for _, tt := range []struct {
		put  payloads.FilePut
		want string
	}{
		{payloads.FilePut{Path: "a/b/file"}, "[. a a/b]"},
		{payloads.FilePut{Path: "a/b/other"}, "[a/b]"},
		{payloads.FilePut{Path: "a/c/d", Directory: true}, "[a a/c]"},
	} {
		synced = nil
		err := normalizePut(&tt.put)
		mode := parseMode(string(tt.put.Mode))
		if err == nil {
			_, err = f.writePartAndMaybeCommit(t.Context(), &tt.put, mode)
		}
		if slices.Sort(synced); err != nil || fmt.Sprint(synced) != tt.want {
			t.Errorf("%s: synced %v, want %s; error %v", tt.put.Path, synced, tt.want, err)
		}
	}
}

func TestFileListReportsUnreadableEntries(t *testing.T) {
	t.Parallel()
	if os.Geteuid() <= 0 {
		t.Skip("needs a Unix user other than root")
	}
	n, jail, _ := startFileAgentWithSymlinks(t)
	for _, payload := range []string{`{"path":"d/dir","directory":true,"mode":"0"}`, `{"path":"d/file","data":"","mode":"0"}`} {
		if o := n.runJob("file.put", payload); o.Error != nil {
			t.Fatal(o.Error)
		}
	}
	t.Cleanup(func() { _ = os.Chmod(filepath.Join(jail, "d", "dir"), 0o700) })
	l := decodeResult[FileList](t, n.runJob("file.list", `{"path":"d","recursive":true,"checksum":true}`))
	if len(l.Files) != 2 || l.Files[0].Error == "" || l.Files[1].Error == "" {
		t.Errorf("got %+v, want two entries with errors", l.Files)
	}
}
