package cluster

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
)

// TestRestoreSucceedsWhenRetried interrupts an upload with each error whose hint says "try again",
// and checks that trying again succeeds.
func TestRestoreSucceedsWhenRetried(t *testing.T) {
	t.Parallel()
	first := uploadChunkRequest{UploadID: "other", TotalBytes: 2, Data: []byte{1}}
	for _, tt := range []struct {
		name   string
		chunks []uploadChunkRequest // the last one is rejected
		code   string
		wait   time.Duration
	}{
		{"another upload is running", []uploadChunkRequest{first, {UploadID: "second", TotalBytes: 2, Data: []byte{1}}}, "restore_in_progress", time.Minute},
		{"the leader never received the start", []uploadChunkRequest{{UploadID: "other", TotalBytes: 2, Offset: 1, Data: []byte{1}}}, "restore_interrupted", 0},
		{"the end arrives too early", []uploadChunkRequest{first, {UploadID: "other", TotalBytes: 2, Offset: 1, SHA256: "00"}}, "restore_interrupted", 0},
	} {
		runSynctestCase(t, tt.name, func(t *testing.T) {
			c := newDBCluster(t, 2, 0, nil)
			path, before, after := backUpBetweenSubmissions(t, c)
			leader := c.awaitLeaderIndex(t)
			follower := 1 - leader
			var err error
			for _, chunk := range tt.chunks {
				mustSucceed(t, err)
				_, err = peers.CallJSON[uploadReply](t.Context(), dbPeers{c, follower}, string(dbNodeID(leader)), methodUploadRestoreChunk, chunk)
			}
			if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != tt.code {
				t.Fatalf("got %v, want %s", err, tt.code)
			}
			time.Sleep(tt.wait)
			synctest.Wait()
			_, err = c.node(follower).Restore(t.Context(), path, RestoreOptions{})
			mustSucceed(t, err)
			c.assertRestored(t, before, after)
		})
	}
}
