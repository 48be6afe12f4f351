package bench

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestCountCheckMismatch(t *testing.T) {
	type counts = map[job.State]int64
	for _, tt := range []struct {
		name     string
		check    JobCountCheck
		complete bool
		want     string // substring of the expected description
	}{
		{"counts match", JobCountCheck{AckedJobs: 3, ServerJobsByState: counts{job.Pending: 3}}, false, ""},
		{"missing job", JobCountCheck{AckedJobs: 3, ServerJobsByState: counts{job.Pending: 2}}, false, "acknowledged 3 jobs but has 2"},
		{"extra job", JobCountCheck{AckedJobs: 3, ServerJobsByState: counts{job.Pending: 4}}, false, "has 4 jobs but acknowledged only 3"},
		{"extra job with an unknown outcome", JobCountCheck{AckedJobs: 3, UnknownOutcomeJobs: 1, ServerJobsByState: counts{job.Pending: 4}}, false, ""},
		{"deleted jobs count as completed", JobCountCheck{AckedJobs: 3, RecordedResults: 3, JobsDeletedByRetention: 2, ServerJobsByState: counts{job.Completed: 1}}, true, ""},
		{"all jobs completed", JobCountCheck{AckedJobs: 3, RecordedResults: 3, ServerJobsByState: counts{job.Completed: 3}}, true, ""},
		{"unfinished job", JobCountCheck{AckedJobs: 3, RecordedResults: 2, ServerJobsByState: counts{job.Completed: 2, job.Running: 1}}, true, "only 2 are completed"},
		{"unfinished job when completion is not required", JobCountCheck{AckedJobs: 3, RecordedResults: 2, ServerJobsByState: counts{job.Completed: 2, job.Running: 1}}, false, ""},
		{"acknowledged result without a completed job", JobCountCheck{AckedJobs: 3, RecordedResults: 3, ServerJobsByState: counts{job.Completed: 2, job.Failed: 1}}, false, "acknowledged 3 results but has only 2"},
		{"discarded result", JobCountCheck{AckedJobs: 3, RecordedResults: 2, DroppedResults: 1, ServerJobsByState: counts{job.Completed: 3}}, true, ""},
		{"job executed twice", JobCountCheck{AckedJobs: 3, RecordedResults: 3, DroppedResults: 1, RepeatedAttempts: 1, ServerJobsByState: counts{job.Completed: 3}}, true, ""},
		{"completed job without an acknowledged result", JobCountCheck{AckedJobs: 3, RecordedResults: 2, ServerJobsByState: counts{job.Completed: 3}}, true, "acknowledged only 2 results"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.check.describeMismatch(tt.complete)
			if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

// fakeCountsNode is a fake node that accepts every job and reports the job counts that the test
// sets.
type fakeCountsNode struct {
	jobCountsByState map[job.State]int64
	acceptedJobs     atomic.Int64
	// deletedJobsPerScrape lists the values that the node reports for its deleted-jobs metric, one
	// value per scrape. After the last value, further scrapes repeat it.
	deletedJobsPerScrape []int
	mu                   sync.Mutex
	requestsWithoutToken atomic.Int64
}

func (n *fakeCountsNode) start(t *testing.T) string {
	t.Helper()
	mux := http.NewServeMux()
	text := func(s string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, s) }
	}
	mux.HandleFunc("GET /v1/cluster", text(`{"cluster_id":"c","version":"v1.2.3","servers":[{"id":"a"},{"id":"b"}]}`))
	mux.HandleFunc("GET /v1/queues", text(`{"queues":[{"name":"mail","counts":{"running":2}}]}`))
	mux.HandleFunc("GET /v1/queues/{name}", func(w http.ResponseWriter, r *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"name": r.PathValue("name"), "counts": n.jobCountsByState})
	})
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, fakePrometheusMetricsText)
		n.mu.Lock()
		defer n.mu.Unlock()
		if len(n.deletedJobsPerScrape) > 0 {
			fmt.Fprintf(w, "# TYPE orrery_scheduler_deleted_jobs_total counter\norrery_scheduler_deleted_jobs_total %d\n", n.deletedJobsPerScrape[0])
			n.deletedJobsPerScrape = n.deletedJobsPerScrape[min(1, len(n.deletedJobsPerScrape)-1):]
		}
	})
	mux.HandleFunc("POST /v1/jobs", func(w http.ResponseWriter, _ *http.Request) {
		n.acceptedJobs.Add(1)
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"id":1}`)
	})
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "Bearer secret" {
			n.requestsWithoutToken.Add(1)
		}
		mux.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	return srv.URL
}

const fakePrometheusMetricsText = `# HELP process_cpu_seconds_total x
# TYPE process_cpu_seconds_total counter
process_cpu_seconds_total 12.5
# TYPE process_resident_memory_bytes gauge
process_resident_memory_bytes 5.0331648e+07
# TYPE orrery_cluster_is_leader gauge
orrery_cluster_is_leader 1
# TYPE orrery_cluster_log_file_bytes gauge
orrery_cluster_log_file_bytes 4096
# TYPE orrery_agentconn_messages_total counter
orrery_agentconn_messages_total{direction="in"} 7
orrery_agentconn_messages_total{direction="out"} 100
# TYPE orrery_cluster_log_write_seconds histogram
orrery_cluster_log_write_seconds_bucket{le="+Inf"} 1
orrery_cluster_log_write_seconds_sum 1
orrery_cluster_log_write_seconds_count 1
`

// TestLostJobIsReported checks that Run returns both a report and ErrCountMismatch if the node
// loses an acknowledged job.
func TestLostJobIsReported(t *testing.T) {
	n := &fakeCountsNode{jobCountsByState: map[job.State]int64{job.Completed: 9}}
	rep, err := Run(t.Context(), Config{Mode: ModeSubmit, Addrs: []string{n.start(t)}, Token: "secret", TotalJobs: 10, Connections: 2})
	if !errors.Is(err, ErrCountMismatch) || !strings.Contains(err.Error(), "acknowledged 10 jobs but has 9") {
		t.Errorf("got error %v, want ErrCountMismatch for one missing job", err)
	}
	if rep == nil || rep.CountCheck.Consistent || rep.CountCheck.MismatchDescription == "" || rep.MeasuredJobs != 10 || n.acceptedJobs.Load() != 10 {
		t.Errorf("node accepted %d jobs, report %+v; want 10 jobs and an inconsistent count check", n.acceptedJobs.Load(), rep)
	}
	if n.requestsWithoutToken.Load() != 0 {
		t.Errorf("got %d requests without the token, want 0", n.requestsWithoutToken.Load())
	}
}

func TestReportNotes(t *testing.T) {
	n := &fakeCountsNode{jobCountsByState: map[job.State]int64{job.Completed: 10}}
	rep, err := Run(t.Context(), Config{Mode: ModeSubmit, Addrs: []string{n.start(t)}, Token: "secret", TotalJobs: 10, Connections: 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"has 2 nodes, but addresses were given for only 1", "executing 2 other jobs"} {
		if !slices.ContainsFunc(rep.Caveats, func(note string) bool { return strings.Contains(note, part) }) {
			t.Errorf("no caveat contains %q; got %q", part, rep.Caveats)
		}
	}
	if rep.NodeVersion != "v1.2.3" || rep.ClusterSize != 2 {
		t.Errorf("got version %q and %d nodes, want v1.2.3 and 2", rep.NodeVersion, rep.ClusterSize)
	}
}

// TestCountsDuringRetentionSweep checks that verification waits until retention stops deleting
// jobs, so that the queue counts and the deletion count are consistent.
func TestCountsDuringRetentionSweep(t *testing.T) {
	n := &fakeCountsNode{jobCountsByState: map[job.State]int64{job.Completed: 6}, deletedJobsPerScrape: []int{6, 7, 9}}
	to, err := newTargetNode(n.start(t))
	if err != nil {
		t.Fatal(err)
	}
	b, err := newBenchmark(Config{Mode: ModeSubmit, Addrs: []string{to.baseURL}, Token: "secret", JobRetention: time.Nanosecond})
	if err != nil {
		t.Fatal(err)
	}
	b.initialClusterState.deletedJobCount = 5
	b.counters.ackedJobs.Store(10)
	rep := b.buildReport()
	if err := b.verifyCounts(t.Context(), rep, true); err != nil || rep.CountCheck.JobsDeletedByRetention != 4 || !rep.CountCheck.Consistent {
		t.Errorf("got %+v, %v; want consistent counts with 4 deleted jobs", rep.CountCheck, err)
	}
}

func TestScrape(t *testing.T) {
	to, err := newTargetNode((&fakeCountsNode{}).start(t))
	if err != nil {
		t.Fatal(err)
	}
	s := newMetricsSampler([]targetNode{to}, "secret")
	got := s.sampleAll(t.Context(), func() time.Duration { return 3 * time.Second })[0]
	want := timedSample{3 * time.Second, NodeSample{CPUSeconds: 12.5, RSS: 50331648, RaftLogBytes: 4096, isLeader: true, agentMessagesReceived: 7}}
	if got != want || s.scrapeError() != nil {
		t.Errorf("got %+v\nwant %+v\nscrape error: %v", got, want, s.scrapeError())
	}
}

func TestScrapeFails(t *testing.T) {
	srv := httptest.NewServer(http.NotFoundHandler())
	to, err := newTargetNode(srv.URL)
	if err != nil {
		t.Fatal(err)
	}
	s := newMetricsSampler([]targetNode{to}, "")
	s.nodes[0].setBoundarySample(timedSample{time.Second, NodeSample{CPUSeconds: 1}}, true)
	s.nodes[0].setBoundarySample(s.sampleAll(t.Context(), func() time.Duration { return 1 })[0], true)
	if s.scrapeError() == nil || !strings.Contains(s.scrapeError().Error(), "404") || s.nodes[0].startSample.CPUSeconds != 1 {
		t.Errorf("got error %v and start sample %+v, want a 404 error and an unchanged sample", s.scrapeError(), s.nodes[0].startSample)
	}
	srv.Close()
}

func TestInterferenceNotes(t *testing.T) {
	type queues = map[string]map[job.State]int64
	for _, tt := range []struct {
		name          string
		before, after queues
		want          []string
	}{
		{"no other activity", queues{"a": {job.Completed: 5}}, queues{"a": {job.Completed: 5}, "own": {job.Completed: 100}}, nil},
		{"old jobs were deleted", queues{"a": {job.Completed: 5}}, queues{"a": {job.Completed: 2}}, nil},
		{"jobs were running", queues{"a": {job.Running: 1, job.Dispatched: 2}}, queues{"a": {job.Running: 1, job.Dispatched: 2}}, []string{"executing 3 other jobs"}},
		{"jobs were executed", queues{"a": {job.Pending: 5}}, queues{"a": {job.Pending: 1, job.Completed: 4}}, []string{"at least 4 jobs"}},
		{"a new queue", queues{}, queues{"b": {job.Pending: 7}}, []string{"at least 7 jobs"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := clusterCountsSnapshot{jobCountsByQueue: tt.before}.interferenceNotes(clusterCountsSnapshot{jobCountsByQueue: tt.after}, "own")
			if len(got) != len(tt.want) {
				t.Fatalf("unexpected number of notes: %q", got)
			}
			for i := range got {
				if !strings.Contains(got[i], tt.want[i]) {
					t.Errorf("got note %q, want it to contain %q", got[i], tt.want[i])
				}
			}
		})
	}
}
