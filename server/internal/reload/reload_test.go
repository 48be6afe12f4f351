package reload

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

func TestPollsKeyFileAndLogsEachErrorOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		path, key := filepath.Join(t.TempDir(), "cluster.key"), keyring.GenerateKey()
		write := func(content string) {
			if err := atomicfs.WriteFile(path, []byte(content)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * pollInterval)
			synctest.Wait()
		}
		write(key)
		ring, err := keyring.Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		r := NewRegistry(slog.New(slog.NewTextHandler(&log, nil)))
		r.Add("cluster key", ring.Reload, path)
		go r.Run(t.Context())
		write("oops")
		write(keyring.GenerateKey() + "\n" + key)
		write("oops")
		if text := log.String(); strings.Count(text, "level=ERROR") != 2 || strings.Contains(text, "oops") || strings.Contains(text, key) {
			t.Errorf("want two errors that reveal no content, got:\n%s", text)
		}
		if ids := ring.KeyIDs(); len(ids) != 2 {
			t.Errorf("got keys %q, want the last two valid ones", ids)
		}
	})
}
