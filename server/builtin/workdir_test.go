package builtin

import (
	"os"
	"testing"

	"github.com/orrery-io/orrery/internal/payloads"
)

func TestWorkdirWithReadOnlyDirectoriesIsRemoved(t *testing.T) {
	t.Parallel()
	if os.Geteuid() <= 0 {
		t.Skip("needs a Unix user other than root")
	}
	w, err := newWorkdir("", map[string]payloads.Content{"a/b/file": nil}, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a/b", "a", "."} {
		if err := w.root.Chmod(name, 0o400); err != nil {
			t.Fatal(err)
		}
	}
	w.remove()
	if _, err := os.Lstat(w.path); err == nil {
		t.Errorf("%s still exists", w.path)
	}
}

func TestOutputNameThatLooksLikeAPattern(t *testing.T) {
	t.Parallel()
	w, err := newWorkdir("", map[string]payloads.Content{"r[1].txt": nil}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer w.remove()
	if files, err := w.collectOutputs([]string{"r[1].txt"}); err != nil || len(files) != 1 {
		t.Errorf("got %v, %v; want the file", files, err)
	}
}
