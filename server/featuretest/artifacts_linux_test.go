//go:build long

package featuretest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestLargeArtifact uploads an incompressible artifact of the maximum size to three nodes, while
// other jobs run. The artifact must then survive the replacement of a node and a restore. Run the
// test with -v to see the measurements.
func TestLargeArtifact(t *testing.T) {
	if RaceEnabled {
		t.Skip("the race detector multiplies memory usage")
	}
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3, withTunedGC)
	leader := c.waitForLeader(nodes...)
	follower := nodes[(slices.Index(nodes, leader)+1)%len(nodes)]
	runAgent(t, agent.Config{Addrs: []string{"http://" + leader.httpAddr}, Slots: 2}, "echo", func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
		return j.Args, nil
	})
	digest := measureLargeUpload(t, nodes, leader, follower)
	checkLatencyDuringUploads(t, leader, follower)

	follower.Kill()
	follower.dataDir = newDataDir(t)
	follower.spawn(withJoin(nodes...), withBootstrapExpect(3), withTunedGC)
	follower.waitForOutput("snapshot installed")
	c.eventually("ready after the replacement", follower.probeReadyz)
	follower.checkServesArtifact(digest)

	backup := filepath.Join(t.TempDir(), "backup")
	if _, err := follower.client.Cluster.Backup(t.Context(), backup, nil); err != nil {
		t.Fatal(err)
	}
	if err := leader.client.Artifacts.Delete(t.Context(), digest); err != nil {
		t.Fatal(err)
	}
	if _, err := c.waitForLeader(nodes...).client.Cluster.Restore(t.Context(), backup, client.RestoreOptions{Unpaused: true}); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.checkServesArtifact(digest)
	}
}

// measureLargeUpload uploads 256 MiB through one node, checks the effect on the cluster and returns
// the digest.
func measureLargeUpload(t *testing.T, nodes []*testNode, leader, receiver *testNode) string {
	t.Helper()
	const size, maxAddedBytes = 256 << 20, 100e6
	file, err := os.Create(filepath.Join(t.TempDir(), "content"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if _, err := io.CopyN(file, rand.NewChaCha8([32]byte{}), size); err != nil {
		t.Fatal(err)
	}
	var idle []time.Duration
	for range 150 {
		idle = append(idle, leader.timeJob())
	}
	term := leader.testCluster.waitForAgreement(3, nodes...).Term
	var rss, anon []int64
	for _, n := range nodes {
		rss, anon = append(rss, n.memoryBytes("VmRSS")), append(anon, n.memoryBytes("RssAnon"))
	}

	peakAnon := slices.Clone(anon) // the kernel records only the peak of the total
	var busy []time.Duration
	start := time.Now()
	digest := receiver.uploadWhile(file, size, func() {
		busy = append(busy, leader.timeJob())
		for i, n := range nodes {
			peakAnon[i] = max(peakAnon[i], n.memoryBytes("RssAnon"))
		}
	})
	t.Logf("the upload took %s", time.Since(start).Round(time.Millisecond))

	for i, n := range nodes {
		added := n.memoryBytes("VmHWM") - rss[i]
		t.Logf("node %d (leader: %t): peak RSS +%d MB from %d MB, peak anonymous RSS +%d MB from %d MB",
			i, n == leader, added/1e6, rss[i]/1e6, (peakAnon[i]-anon[i])/1e6, anon[i]/1e6)
		if added >= maxAddedBytes {
			t.Errorf("node %d: the upload added %d MB of memory, want less than 100 MB", i, added/1e6)
		}
	}
	if after := leader.testCluster.waitForAgreement(3, nodes...).Term; after != term {
		t.Errorf("the term changed from %d to %d during the upload", term, after)
	}
	t.Logf("median job latency: %s before and %s during the upload (%.2fx)", median(idle), median(busy), ratioOfMedians(busy, idle))
	return digest
}

// checkLatencyDuringUploads alternates between short uploads and idle periods. Unlike one long
// upload, this cancels out other load on the machine, so the result can be checked.
func checkLatencyDuringUploads(t *testing.T, leader, receiver *testNode) {
	t.Helper()
	var idle, busy []time.Duration
	content, random := make([]byte, 8<<20), rand.NewChaCha8([32]byte{1})
	for range 12 {
		_, _ = random.Read(content)
		digest := receiver.uploadWhile(bytes.NewReader(content), int64(len(content)), func() { busy = append(busy, leader.timeJob()) })
		if err := leader.client.Artifacts.Delete(t.Context(), digest); err != nil {
			t.Fatal(err)
		}
		for len(idle) < len(busy) {
			idle = append(idle, leader.timeJob())
		}
	}
	ratio := ratioOfMedians(busy, idle)
	t.Logf("median job latency: %s between and %s during short uploads (%.2fx)", median(idle), median(busy), ratio)
	if ratio > 2 {
		t.Error("uploads more than doubled the median latency of jobs")
	}
}

func median(list []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(list))[len(list)/2]
}

func ratioOfMedians(a, b []time.Duration) float64 { return float64(median(a)) / float64(median(b)) }

// uploadWhile uploads an artifact and returns its digest. It calls f repeatedly in the meantime.
func (n *testNode) uploadWhile(content io.ReaderAt, size int64, f func()) string {
	n.t.Helper()
	var artifact *api.Artifact
	done := make(chan error, 1)
	go func() {
		var err error
		artifact, err = n.client.Artifacts.Upload(n.t.Context(), content, size, client.UploadOptions{})
		done <- err
	}()
	for f(); len(done) == 0; {
		f()
	}
	if err := <-done; err != nil {
		n.t.Fatal(err)
	}
	return artifact.Digest
}

// timeJob runs one job and returns the time from its submission to its result. It pauses first, so
// that the measurement itself leaves the cluster mostly idle.
func (n *testNode) timeJob() time.Duration {
	n.t.Helper()
	time.Sleep(20 * time.Millisecond)
	start := time.Now()
	j, err := n.client.Submit(n.t.Context(), api.Submission{Type: "echo"})
	if err == nil {
		_, err = n.client.Wait(n.t.Context(), j.ID)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return time.Since(start)
}

// memoryBytes returns a field of the process's status file, such as VmRSS.
func (n *testNode) memoryBytes(field string) int64 {
	n.t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", n.PID()))
	if err != nil {
		n.t.Fatal(err)
	}
	var kib int64
	_, value, _ := strings.Cut(string(status), field+":")
	if _, err := fmt.Sscan(value, &kib); err != nil {
		n.t.Fatal(err)
	}
	return kib << 10
}

// checkServesArtifact waits until the node has an artifact, and verifies the content that it serves.
func (n *testNode) checkServesArtifact(digest string) {
	n.t.Helper()
	url := "http://" + n.httpAddr + "/v1/artifacts/" + digest + "/content"
	n.testCluster.eventually("the artifact on "+n.httpAddr, func() (bool, string) {
		req, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, url, nil)
		if err != nil {
			n.t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()
		sum := sha256.New()
		if _, err := io.Copy(sum, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
			return false, fmt.Sprint(resp.Status, err)
		}
		if got := api.FormatDigest(sum.Sum(nil)); got != digest {
			n.t.Fatalf("%s served content with the digest %s, want %s", n.httpAddr, got, digest)
		}
		return true, ""
	})
}
