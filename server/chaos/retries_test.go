//go:build linux

package chaos

import (
	"context"
	"crypto/rand"
	mrand "math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// retriedJobType is the type of the jobs that retryWorkload submits. No agent handles them.
const retriedJobType = "repeat"

// maxRetryAge is how long the workload may keep resending a request after its first try. The
// cluster must still have the request's ID when the last retry arrives. The value is therefore well
// below the retention period for request IDs.
const maxRetryAge = 4 * time.Minute

// retryWorkload tests request IDs. It repeats requests later and on other nodes, and it reuses
// their IDs for different requests.
type retryWorkload struct {
	sender     *registerWorkload
	violations *violationLog

	mu                     sync.Mutex
	requests               []*sentRequest
	jobCountByToken        map[string]int  // number of jobs in each request
	mustBeRejectedTokens   map[string]bool // tokens of requests that reuse the ID of a different request
	replayCount            int             // repeated requests that got the stored response
	mismatchedRequestCount int             // answered requests that reused the ID of a different request
}

// sentRequest is a request that may be repeated with the same ID.
type sentRequest struct {
	id, method, path string
	body             any
	token            string
	firstSentAt      time.Time

	// These fields are set by the first successful response.
	answered            bool
	firstStatus         int
	firstResponseJobIDs []int64
}

func newRetryWorkload(regs *registerWorkload, l *violationLog) *retryWorkload {
	return &retryWorkload{sender: regs, violations: l, jobCountByToken: map[string]int{}, mustBeRejectedTokens: map[string]bool{}}
}

// run sends requests until ctx is done.
func (w *retryWorkload) run(ctx context.Context, seed uint64, interval time.Duration) {
	r := mrand.New(mrand.NewPCG(seed, 7000))
	for ctxutil.Sleep(ctx, time.Duration(r.Int64N(int64(2*interval)))) {
		old := w.pickRecentRequest(r)
		switch k := r.IntN(10); {
		case old == nil || k < 4:
			w.sendNew(ctx, r)
		case k < 8 || !old.answered:
			w.send(ctx, r, old)
		default:
			w.sendMismatched(ctx, r, old)
		}
	}
}

// pickRecentRequest returns a random recent request, preferring the newest requests. It returns nil
// if none has been sent.
func (w *retryWorkload) pickRecentRequest(r *mrand.Rand) *sentRequest {
	w.mu.Lock()
	defer w.mu.Unlock()
	n := len(w.requests)
	if n == 0 {
		return nil
	}
	back := r.IntN(n)
	if r.IntN(2) == 0 {
		back = r.IntN(min(n, 10))
	}
	if request := w.requests[n-1-back]; time.Since(request.firstSentAt) < maxRetryAge {
		return request
	}
	return w.requests[n-1]
}

func retriedJobBody(token string) map[string]any {
	return map[string]any{"type": retriedJobType, "queue": "repeats", "metadata": map[string]string{"token": token}}
}

// sendNew sends a request with a new ID.
func (w *retryWorkload) sendNew(ctx context.Context, r *mrand.Rand) {
	request := &sentRequest{id: rand.Text(), method: http.MethodPost, path: "/v1/jobs", token: rand.Text(), firstSentAt: time.Now()}
	n := 1
	switch k := r.IntN(4); k {
	case 0, 1:
		request.body = retriedJobBody(request.token)
	default:
		n = 2 + r.IntN(30)
		if request.path = "/v1/jobs/batch"; k == 3 {
			request.path += "?atomic=true"
		}
		request.body = slices.Repeat([]map[string]any{retriedJobBody(request.token)}, n)
	}
	w.mu.Lock()
	w.requests = append(w.requests, request)
	w.jobCountByToken[request.token] = n
	w.mu.Unlock()
	w.send(ctx, r, request)
}

// send sends a request to a random node. If the same request has succeeded before, send checks that
// the new response matches the first successful response.
func (w *retryWorkload) send(ctx context.Context, r *mrand.Rand, request *sentRequest) {
	response := w.sender.requestOnce(ctx, r.IntN(len(w.sender.addrs)), request.method, request.path, request.id, request.body)
	if response.err != nil || response.notApplied() || response.status == http.StatusGatewayTimeout {
		return
	}
	jobs := response.jobIDs()
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case !response.succeeded():
		w.violations.add(9, "%s %s with request ID %s failed: %s", request.method, request.path, request.id, response.describe())
	case !request.answered:
		request.answered, request.firstStatus, request.firstResponseJobIDs = true, response.status, jobs
	case response.status != request.firstStatus || !slices.Equal(jobs, request.firstResponseJobIDs) || !response.replayed:
		w.violations.add(9, "%s %s with request ID %s returned %d with jobs %v, but %s later it returned %d with jobs %v (replayed: %t)",
			request.method, request.path, request.id, request.firstStatus, request.firstResponseJobIDs, time.Since(request.firstSentAt).Round(time.Millisecond), response.status, jobs, response.replayed)
	default:
		w.replayCount++
	}
}

// jobIDs returns the job IDs in the response.
func (r response) jobIDs() (ids []int64) {
	if r.decodedBody.ID != 0 {
		ids = append(ids, r.decodedBody.ID)
	}
	for _, it := range r.decodedBody.Items {
		ids = append(ids, it.ID)
	}
	return ids
}

// sendMismatched sends a different request with the ID of a successful request, and checks that it
// is rejected.
func (w *retryWorkload) sendMismatched(ctx context.Context, r *mrand.Rand, request *sentRequest) {
	token := rand.Text()
	w.mu.Lock()
	w.mustBeRejectedTokens[token] = true
	w.mu.Unlock()
	path, body := "/v1/jobs", any(retriedJobBody(token))
	switch r.IntN(4) {
	case 0:
		path, body = "/v1/jobs/"+strconv.FormatInt(request.firstResponseJobIDs[0], 10)+"/cancel", nil
	case 1:
		path, body = "/v1/jobs/batch", []map[string]any{retriedJobBody(token), retriedJobBody(token)}
	case 2:
		path = "/v1/schedules/repeat-" + token + "/run"
		body = nil
	}
	response := w.sender.requestOnce(ctx, r.IntN(len(w.sender.addrs)), http.MethodPost, path, request.id, body)
	if response.err != nil || response.notApplied() || response.status == http.StatusGatewayTimeout {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mismatchedRequestCount++; response.status != http.StatusUnprocessableEntity {
		w.violations.add(9, "POST %s reused request ID %s of %s %s: got %s, want 422", path, request.id, request.method, request.path, response.describe())
	}
}

// check compares the requests with the jobs on a node.
func (w *retryWorkload) check(node string, jobs []*job.Job) {
	w.mu.Lock()
	defer w.mu.Unlock()
	has := map[string][]int64{}
	for _, j := range jobs {
		token := submissionTokenOf(j)
		has[token] = append(has[token], int64(j.ID))
		switch {
		case w.mustBeRejectedTokens[token]:
			w.violations.add(9, "%s has job %d, created by a request that reused an ID", node, j.ID)
		case w.jobCountByToken[token] == 0:
			w.violations.add(9, "%s has job %d, which was never submitted", node, j.ID)
		case j.State != job.Pending:
			w.violations.add(9, "job %d on %s is %s, want pending; a request that reused an ID was applied", j.ID, node, j.State)
		}
	}
	for _, r := range w.requests {
		ids := has[r.token]
		slices.Sort(ids)
		if r.answered && !slices.Equal(ids, slices.Sorted(slices.Values(r.firstResponseJobIDs))) || len(ids) > w.jobCountByToken[r.token] {
			w.violations.add(9, "%s has jobs %v for %s %s with request ID %s, but the response listed %v", node, ids, r.method, r.path, r.id, r.firstResponseJobIDs)
		}
	}
}

// checkRetriedRequests checks the jobs of the retry workload on every node (invariant 9).
func (ha *harness) checkRetriedRequests(ctx context.Context) {
	for _, n := range ha.nodes {
		jobs, err := ha.listJobs(ctx, n, client.Filter{Types: []string{retriedJobType}})
		if err != nil {
			ha.violations.add(9, "%v", err)
			continue
		}
		ha.retryWorkload.check(n.name, jobs)
	}
	ha.retryWorkload.mu.Lock()
	defer ha.retryWorkload.mu.Unlock()
	ha.logf("%d requests with an ID, %d replays, and %d different requests that reused an ID", len(ha.retryWorkload.requests), ha.retryWorkload.replayCount, ha.retryWorkload.mismatchedRequestCount)
}
