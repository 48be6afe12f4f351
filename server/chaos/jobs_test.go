//go:build linux

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// jobWorkload submits work through the Go client, and remembers what was acknowledged.
type jobWorkload struct {
	addrs          []string
	submitInterval time.Duration // between two submissions of one submitter

	mu                     sync.Mutex
	ackedIDsByToken        map[string]job.ID
	unknownOutcomeTokens   map[string]bool // tokens without an answer
	submitLatencies        []time.Duration
	cancelRequestedTokens  map[string]bool // tokens whose cancellation was asked for
	retryRequestedTokens   map[string]bool
	submissionCount        atomic.Int64
	inRollingRestart       atomic.Bool // failures count: a client that retries once must see none
	rollingRestartFailures atomic.Int64
	rollingRestartErrors   []string
}

func newJobWorkload(addrs []string, pause time.Duration) *jobWorkload {
	return &jobWorkload{addrs: addrs, submitInterval: pause, ackedIDsByToken: map[string]job.ID{}, unknownOutcomeTokens: map[string]bool{}, cancelRequestedTokens: map[string]bool{}, retryRequestedTokens: map[string]bool{}}
}

// newShuffledClient returns a client that begins with a random node.
func (jw *jobWorkload) newShuffledClient(r *rand.Rand) *client.Client {
	addrs := append([]string(nil), jw.addrs...)
	r.Shuffle(len(addrs), func(i, k int) { addrs[i], addrs[k] = addrs[k], addrs[i] })
	c := newClient(client.Config{Addrs: addrs, Timeout: 10 * time.Second, HTTP: pooledHTTPClient})
	return c
}

// submitLoop goes on until ctx ends.
func (jw *jobWorkload) submitLoop(ctx context.Context, seed, workerID uint64) {
	r := rand.New(rand.NewPCG(seed, workerID))
	c := jw.newShuffledClient(r)
	tick := time.NewTicker(jw.submitInterval)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if n%50 == 49 {
			c = jw.newShuffledClient(r)
		}
		jw.submitOne(ctx, c, r, fmt.Sprintf("%d-%d", workerID, n))
	}
}

// submitOne submits a job, and cancels or retries it at times.
func (jw *jobWorkload) submitOne(ctx context.Context, c *client.Client, r *rand.Rand, token string) {
	w := workPayload{SubmissionToken: token, Behavior: "quick"}
	s := api.Submission{Type: "work", Metadata: map[string]string{"token": token}, Retry: api.RetryPolicy{Backoff: job.BackoffFixed, Initial: 50 * time.Millisecond}, MaxAttempts: 20}
	switch k := r.IntN(100); {
	case k < 10:
		w.Behavior, w.SleepSteps = "slow", 10+r.IntN(60)
	case k < 12:
		w.Behavior, w.SleepSteps = behaviorIgnoresCancel, 60+r.IntN(120)
	case k < 20:
		w.Behavior = "flaky"
	case k < 22:
		w.Behavior = "late"
	case k < 25:
		w.Behavior = "bad"
	case k < 30:
		s.Delay = time.Duration(200+r.IntN(2000)) * time.Millisecond
	}
	s.Payload = w
	// Without a key only the request's id keeps it from happening twice.
	if r.IntN(3) > 0 {
		s.IdempotencyKey = "key-" + token
	}
	cancel := r.IntN(20) == 0
	start := time.Now()
	rolling := jw.inRollingRestart.Load()
	jw.submissionCount.Add(1)
	j, err := c.Submit(ctx, s)
	jw.recordSubmission(ctx, token, j, err, time.Since(start), rolling)
	if err != nil {
		return
	}
	switch {
	case cancel:
		jw.mu.Lock()
		jw.cancelRequestedTokens[token] = true
		jw.mu.Unlock()
		_, _ = c.Cancel(ctx, j.ID, "chaos")
	case w.Behavior == "bad":
		jw.mu.Lock()
		jw.retryRequestedTokens[token] = true
		jw.mu.Unlock()
	}
}

func (jw *jobWorkload) recordSubmission(ctx context.Context, token string, j *job.Job, err error, took time.Duration, rolling bool) {
	jw.mu.Lock()
	defer jw.mu.Unlock()
	if err == nil {
		jw.ackedIDsByToken[token] = j.ID
		jw.submitLatencies = append(jw.submitLatencies, took)
		return
	}
	// Whether an error means that nothing happened is for the registers to check;
	// here any error leaves it open.
	jw.unknownOutcomeTokens[token] = true
	if rolling && jw.inRollingRestart.Load() && ctx.Err() == nil {
		jw.rollingRestartFailures.Add(1)
		if len(jw.rollingRestartErrors) < 10 {
			jw.rollingRestartErrors = append(jw.rollingRestartErrors, err.Error())
		}
	}
}

// retryFailedJobsLoop retries the jobs that have failed for good, now and then, until ctx ends.
func (jw *jobWorkload) retryFailedJobsLoop(ctx context.Context, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 999))
	for ctxutil.Sleep(ctx, time.Second) {
		c := jw.newShuffledClient(r)
		for j, err := range c.List(ctx, client.ListOptions{Filter: client.Filter{States: []job.State{job.Failed}, Types: []string{"work"}}, Limit: 20}) {
			if err != nil {
				break
			}
			_, _ = c.Retry(ctx, j.ID)
		}
	}
}

// pooledHTTPClient has the connections of the load's clients. Many of those make one request only, and each
// would leave a connection open.
var pooledHTTPClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
