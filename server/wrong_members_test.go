package server

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// A node must receive live updates even from a member that is missing from its own member list. The
// test checks this with job progress, which is delivered only as a live update.
//
// The list can be wrong if the node started from an old copy of its data directory. It stays wrong
// if the node's log index, term and rows match those of the other nodes, because the node is then
// never resynchronized.
func TestLiveUpdatesFromUnlistedMember(t *testing.T) {
	t.Parallel()
	in := &incident{t: t, nodes: newTestCluster(t).addNodes(3)}
	in.start(in.nodes...)
	oldCopy, unlisted := in.nodes[0], in.nodes[1]
	unlistedID := unlisted.fetchNodeID()
	in.snapshotAllNodes() // after a snapshot, Raft reads the members from the database, which this test edits below
	in.stop(oldCopy)
	stored, err := record.VerifyChecksum([]byte(in.queryStoppedDatabase(oldCopy.dataDir, "SELECT marker_conf FROM meta")))
	in.must(err)
	conf := raft.DecodeConfiguration(stored)
	conf.Servers = slices.DeleteFunc(conf.Servers, func(s raft.Server) bool { return string(s.ID) == unlistedID })
	in.queryStoppedDatabase(oldCopy.dataDir, fmt.Sprintf("UPDATE meta SET conf = x'%x', marker_conf = x'%[1]x'", record.AppendChecksum(raft.EncodeConfiguration(conf))))

	ctx, cancel := context.WithCancel(timeoutContext(t))
	defer cancel()
	j, err := unlisted.client.Submit(ctx, api.Submission{Type: "work"})
	in.must(err)
	in.start(oldCopy)
	oldCopy.waitForJob(j.ID)

	a, err := agent.New(agent.Config{Addrs: []string{"http://" + unlisted.httpAddr}, ID: "worker", Log: slog.New(slog.DiscardHandler)})
	in.must(err)
	agent.Handle(a, "work", func(_ context.Context, j *agent.Job[job.JSON]) (struct{}, error) {
		for i := 0; ctx.Err() == nil; i++ {
			j.Progress(50, fmt.Sprint("live update ", i))
			time.Sleep(50 * time.Millisecond)
		}
		return struct{}{}, nil
	})
	stopped := make(chan error, 1)
	go func() { stopped <- a.Run(ctx) }()
	defer func() { cancel(); <-stopped }()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s/v1/jobs/%d/logs", oldCopy.httpAddr, j.ID), nil)
	in.must(err)
	req.Header.Set("Accept", "text/event-stream")
	resp, err := http.DefaultClient.Do(req)
	in.must(err)
	defer resp.Body.Close()
	for lines := bufio.NewScanner(resp.Body); !strings.Contains(lines.Text(), "live update"); {
		if !lines.Scan() {
			t.Fatalf("the stream ended without progress: %s, %v", resp.Status, lines.Err())
		}
	}
	info, err := oldCopy.fetchClusterInfo()
	in.must(err)
	if len(info.Servers) != 2 {
		t.Errorf("the node lists %+v, so the test did not cover an unlisted member", info.Servers)
	}
}
