package atomicfs

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestCheckIfChangedDetectsALossImmediately(t *testing.T) {
	old := time.Now().Add(-time.Hour)
	create := func(dir, file string) error {
		return errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(file, nil, 0o600), os.Chtimes(dir, old, old))
	}
	for name, damage := range map[string]func(dir, file string) error{
		"file deleted":       func(_, file string) error { return os.Remove(file) },
		"directory deleted":  func(dir, _ string) error { return os.RemoveAll(dir) },
		"directory replaced": func(dir, file string) error { return errors.Join(os.Rename(dir, dir+".old"), create(dir, file)) },
	} {
		dir := filepath.Join(t.TempDir(), "raft")
		file := filepath.Join(dir, "journal")
		var checker FileIdentityChecker
		err := create(dir, file)
		checker.SetGroup("log", file)
		if err := errors.Join(err, checker.CheckIfChanged(dir), checker.CheckIfChanged(dir), damage(dir, file)); err != nil {
			t.Fatal(err)
		}
		if first := checker.CheckIfChanged(dir); first == nil || checker.CheckIfChanged(dir) == nil {
			t.Errorf("%s: no error", name)
		}
	}
}
