//go:build long

package featuretest

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

var (
	soakDuration = flag.Duration("soak.duration", 10*time.Minute, "duration of TestSoak, which must reach the limit within the first three quarters")
	soakRate     = flag.Int("soak.rate", 100, "jobs per second in TestSoak")
	soakLimitMiB = flag.Int64("soak.limit", 68, "retention_size in TestSoak, in MiB; it must hold more than five minutes of jobs")
)

// soakMinute has the measurements of one minute. Sizes are in MiB, and are those of the largest node.
type soakMinute struct {
	database, raft, backups, memory int64
	p99                             time.Duration
}

type soakLoad struct {
	firstJob, executed, rejected atomic.Int64

	mu        sync.Mutex
	latencies []time.Duration
}

// TestSoak submits realistic jobs to three nodes at a fixed rate, beyond the size limit.
func TestSoak(t *testing.T) {
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3, withTunedGC)
	leader := c.waitForLeader(nodes...)
	if _, err := leader.client.Settings.Patch(t.Context(), client.SettingsChange{Values: map[string]string{"retention_size": fmt.Sprint(*soakLimitMiB, "MiB")}}); err != nil {
		t.Fatal(err)
	}
	var load soakLoad
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wg.Go(func() { load.runAgent(ctx, t, leader.httpAddr) })
	wg.Go(func() { load.submit(ctx, t, leader.httpAddr) })

	var minutes []soakMinute
	for tick := time.Tick(time.Minute); len(minutes) < max(1, int(*soakDuration/time.Minute)); {
		<-tick
		minutes = append(minutes, load.measure(t, len(minutes)+1, nodes))
	}
	if got, want := load.executed.Load(), int64(len(minutes)*60**soakRate); got < want*98/100 {
		t.Errorf("%d jobs ran, want %d", got, want)
	}
	checkLeveledOff(t, minutes)
	j, err := leader.client.Wait(ctx, job.ID(load.firstJob.Load()))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.Result[job.JSON](j); !j.Trimmed || err == nil {
		t.Error("the first job still has a result; if the limit was not reached, lower it or run longer")
	}
}

// checkLeveledOff compares the last minute with the start of the last quarter. Latency is noisy, so its
// median in the last quarter is compared with its median before.
func checkLeveledOff(t *testing.T, minutes []soakMinute) {
	t.Helper()
	split := len(minutes) * 3 / 4
	from, last := minutes[split], minutes[len(minutes)-1]
	const walMiB, raftMiB = 64, 512
	if last.database > *soakLimitMiB*21/20+walMiB || last.database > from.database*21/20+16 || last.raft > raftMiB {
		t.Errorf("disk use did not level off: %+v, then %+v", from, last)
	}
	if last.memory > from.memory*6/5+32 {
		t.Errorf("memory grew from %d MiB to %d MiB", from.memory, last.memory)
	}
	median := func(list []soakMinute) time.Duration {
		return slices.SortedFunc(slices.Values(list), func(a, b soakMinute) int { return cmp.Compare(a.p99, b.p99) })[len(list)/2].p99
	}
	if before, after := median(minutes[:split+1]), median(minutes[split:]); after > 3*before {
		t.Errorf("the p99 latency grew from %s to %s", before, after)
	}
}

func (l *soakLoad) runAgent(ctx context.Context, t *testing.T, addr string) {
	t.Helper()
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + addr}, ID: "soak", Slots: 256})
	if err == nil {
		agent.Handle(a, "soak", func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
			content := workload.New(rand.Uint64())
			for range workload.LogLines {
				j.LogLine("info", content.LogLine())
			}
			j.Progress(50, "processing")
			l.firstJob.CompareAndSwap(0, int64(j.ID))
			l.executed.Add(1)
			return content.JSON(workload.ResultBytes), nil
		})
		err = a.Run(ctx)
	}
	if ctx.Err() == nil {
		t.Errorf("the agent stopped: %v", err)
	}
}

// submit measures latency from each job's planned time. It avoids the SDK, whose retries would hide rejections.
func (l *soakLoad) submit(ctx context.Context, t *testing.T, addr string) {
	t.Helper()
	const connections = 128
	c := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: connections}}
	defer c.CloseIdleConnections()
	var wg sync.WaitGroup
	defer wg.Wait()
	start, interval := time.Now(), time.Second/time.Duration(*soakRate)
	for i := range connections {
		wg.Go(func() {
			content := workload.New(rand.Uint64())
			for due := start.Add(time.Duration(i) * interval); ctxutil.Sleep(ctx, time.Until(due)) && ctx.Err() == nil; due = due.Add(connections * interval) {
				if err := postSoakJob(ctx, c, addr, content); err != nil && ctx.Err() == nil && l.rejected.Add(1) <= 5 {
					t.Errorf("a submission failed: %v", err)
				}
				l.mu.Lock()
				l.latencies = append(l.latencies, time.Since(due))
				l.mu.Unlock()
			}
		})
	}
}

func postSoakJob(ctx context.Context, c *http.Client, addr string, content *workload.Generator) error {
	body := fmt.Sprintf(`{"type":"soak","idempotency_key":%q,"payload":%s}`, content.Key(), content.JSON(workload.PayloadBytes))
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+addr+"/v1/jobs", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	res, err := c.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	reply, err := io.ReadAll(res.Body)
	if res.StatusCode != http.StatusCreated {
		return fmt.Errorf("%s: %s", res.Status, reply)
	}
	return err
}

func (l *soakLoad) measure(t *testing.T, minute int, nodes []*testNode) (m soakMinute) {
	t.Helper()
	l.mu.Lock()
	latencies := l.latencies
	l.latencies = nil
	l.mu.Unlock()
	if len(latencies) == 0 {
		t.Fatal("no submission finished within a minute")
	}
	slices.Sort(latencies)
	m.p99 = latencies[len(latencies)*99/100].Round(100 * time.Microsecond)
	for _, n := range nodes {
		m.database, m.raft = max(m.database, n.directoryMiB(datadir.DatabaseDir)), max(m.raft, n.directoryMiB(datadir.RaftDir))
		m.backups, m.memory = max(m.backups, n.directoryMiB(datadir.BackupsDir)), max(m.memory, n.memoryBytes("RssAnon")>>20)
	}
	t.Logf("minute %2d: %d submitted, p99 %s; in total %d ran, %d rejected; MiB: database and WAL %d, raft %d, backups %d, memory %d",
		minute, len(latencies), m.p99, l.executed.Load(), l.rejected.Load(), m.database, m.raft, m.backups, m.memory)
	report, err := nodes[0].client.Monitoring.Health(t.Context(), "")
	if err != nil || slices.ContainsFunc(report.Conditions, func(c api.Condition) bool { return c.Kind == api.ConditionSizeLimitExceeded }) {
		t.Errorf("health report: %+v, %v", report, err)
	}
	return m
}

func (n *testNode) directoryMiB(name string) int64 {
	var bytes int64
	_ = filepath.Walk(filepath.Join(n.dataDir, name), func(_ string, info fs.FileInfo, err error) error {
		if err == nil { // files may disappear during the walk
			bytes += info.Size()
		}
		return nil
	})
	return bytes >> 20
}
