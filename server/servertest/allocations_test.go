//go:build linux && !race

// The counts depend on the operating system, and the race detector makes sync.Pool drop items at random.

package servertest_test

import (
	"context"
	"runtime"
	"runtime/metrics"
	"slices"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server/servertest"
)

// TestAllocationsPerJob limits what one job costs the client, the node and the agent together, from its
// submission until its result is recorded. To find the cause of an increase, compare profiles:
//
//	go test -run AllocationsPerJob -memprofile mem.out -memprofilerate 1 ./server/servertest
//
// The counters cover the whole process, so the test must not be parallel.
func TestAllocationsPerJob(t *testing.T) {
	if testing.CoverMode() != "" {
		t.Skip("coverage changes inlining, and so which values are on the heap")
	}
	node, recorded := servertest.Start(t), make(chan struct{}, 1)
	hooks := agent.Hooks{
		Recorded: func(*agent.RawJob, bool) { recorded <- struct{}{} },
		Dropped:  func(*agent.RawJob) { recorded <- struct{}{} }, // a heartbeat's response overtook the acknowledgment
	}
	node.AgentWith(agent.Config{Hooks: hooks}, func(a *agent.Agent) {
		agent.Handle(a, "noop", func(context.Context, *agent.Job[job.JSON]) (job.JSON, error) { return nil, nil })
	})
	submission := api.Submission{Type: "noop", Payload: job.JSON(workload.Payload())}
	timeout := time.After(2 * time.Minute)

	runJob := func() {
		if _, err := node.Submit(t.Context(), submission); err != nil {
			t.Fatal(err)
		}
		select {
		case <-recorded:
		case <-timeout:
			t.Fatal("the job's result was not recorded")
		}
	}

	// While the log's directory is less than a second old, each commit checks all of the node's files.
	for start := time.Now(); time.Since(start) < time.Second; {
		runJob()
	}

	// One job at a time always takes two log entries, however fast the machine is.
	var objects, bytes, goroutines []uint64
	for range 200 {
		before := readAllocations()
		runJob()
		after := readAllocations()
		objects = append(objects, after.objects-before.objects)
		bytes = append(bytes, after.bytes-before.bytes)
		goroutines = append(goroutines, after.goroutines-before.goroutines)
	}

	// The heap limits leave about 3% of headroom.
	checkUsualCost(t, "heap objects", objects, 378)
	checkUsualCost(t, "heap bytes", bytes, 36_100)
	checkUsualCost(t, "goroutines", goroutines, 6)
}

// checkUsualCost checks the lower quartile, which leaves out background work such as flushes.
func checkUsualCost(t *testing.T, unit string, samples []uint64, limit uint64) {
	t.Helper()
	slices.Sort(samples)
	usual := samples[len(samples)/4]
	t.Logf("%s per job: %d (median %d)", unit, usual, samples[len(samples)/2])
	if usual > limit {
		t.Errorf("a job allocates %d %s, want at most %d; remove the new work, or measure it with `orrery bench e2e` and raise the limit", usual, unit, limit)
	}
}

type allocations struct{ objects, bytes, goroutines uint64 }

func readAllocations() allocations {
	var heap runtime.MemStats
	runtime.ReadMemStats(&heap) // exact, unlike the heap counters of package metrics
	created := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
	metrics.Read(created)
	return allocations{heap.Mallocs, heap.TotalAlloc, created[0].Value.Uint64()}
}
