//go:build long

package featuretest

import (
	"context"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestLargeRestart fills a database, kills the node during further writes and restarts it, several
// times. The database is large enough that the node does not check every page at startup.
//
// The target is two seconds from process start to the first response, and the test logs the
// measured times. Because the machine may be busy, the test asserts only the order of magnitude.
// That is enough to catch a startup that reads or replays everything, which would take far longer.
func TestLargeRestart(t *testing.T) {
	const largeDatabase = 1 << 30
	ctx, cancel := context.WithTimeout(t.Context(), 5*testTimeout)
	defer cancel()
	data, addr := newDataDir(t), processtest.FreeAddr(t)
	options := []option{withData(data), withHTTP(addr)}
	node := startChild(t, options...)
	c := newClient(t, addr)

	random := rand.NewChaCha8([32]byte{1})
	jobs := make([]api.Submission, 3000)
	for i := range jobs {
		payload := make([]byte, 3000)
		_, _ = random.Read(payload)
		jobs[i] = api.Submission{Type: "nobody.does", PayloadBytes: payload}
	}
	var last job.ID
	submit := func(ctx context.Context) error {
		res, err := c.SubmitBatch(ctx, jobs, client.BatchOptions{})
		if err != nil {
			return err
		}
		last = res.Items[len(res.Items)-1].ID
		return nil
	}
	for databaseSizeBytes(t, data) < largeDatabase {
		if err := submit(ctx); err != nil {
			t.Fatal(err)
		}
	}
	var took []time.Duration
	for range 5 {
		// The client would keep retrying the last request after the kill, so cancel that request.
		writing, stopWriting := context.WithCancel(ctx)
		defer stopWriting()
		failed := make(chan error, 1)
		go func() {
			var err error
			for err == nil {
				err = submit(writing)
			}
			failed <- err
		}()
		select {
		case <-time.After(time.Duration(50+random.Uint64()%200) * time.Millisecond):
		case err := <-failed:
			t.Fatalf("submitting ended before the node was killed: %v", err)
		}
		node.Kill()
		stopWriting()
		<-failed
		node = startChild(t, options...)
		took = append(took, node.startupTime)
		if _, err := c.Jobs.Get(ctx, last); err != nil {
			t.Fatalf("get acknowledged job %d: %v", last, err)
		}
	}
	slices.Sort(took)
	median := took[len(took)/2]
	t.Logf("database of %d MB, %d jobs; start after kill -9 until ready: median %s, worst %s", databaseSizeBytes(t, data)>>20, last, median, took[len(took)-1])
	if median > 20*time.Second {
		t.Errorf("the median start took %s", median)
	}
	node.stop()
	checkDatabaseIntegrity(t, data)
}

// databaseSizeBytes returns the total size of the database files.
func databaseSizeBytes(t *testing.T, data string) (size int64) {
	t.Helper()
	err := filepath.WalkDir(filepath.Join(data, "db"), func(_ string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			size += info.Size()
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return size
}
