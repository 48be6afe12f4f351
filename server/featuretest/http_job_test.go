package featuretest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/builtin"
)

// The server follows draft-ietf-httpapi-idempotency-key-header: it answers 409 while a request with the same key
// is in progress.
func TestHTTPJobFollowsTheServersRules(t *testing.T) {
	t.Parallel()
	statuses := make(chan int, 6)
	for _, status := range []int{504, 409, 429, 402, 402, 201} {
		statuses <- status
	}
	keys := make(chan string, cap(statuses))
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		keys <- r.Header.Get("Idempotency-Key")
		w.Header().Set("Retry-After", "0")
		w.WriteHeader(<-statuses)
	}))
	defer server.Close()
	payload := func(card string) job.JSON { return fmt.Appendf(nil, `{"url":%q,"json":{"card":%q}}`, server.URL, card) }

	const backoff = 200 * time.Millisecond
	ctx, c := t.Context(), startExecAgent(t, builtin.ExecConfig{})
	retry := api.RetryPolicy{Backoff: job.BackoffList, Delays: []time.Duration{backoff}, NoJitter: true}
	id := succeeds(c.Submit(ctx, api.Submission{Type: "http", Payload: payload("expired"), Retry: retry}))(t).ID
	_, _ = c.Wait(ctx, id) // the job fails
	j := succeeds(c.Jobs.Get(ctx, id))(t)
	equal(t, len(j.Attempts), 4)
	equal(t, j.Attempts[3].DispatchedAt.Sub(j.Attempts[2].FinishedAt).Duration() > backoff/2, true)

	reordered := job.JSON(fmt.Sprintf(`{"json": {"card": "expired"}, "url": %q}`, server.URL))
	succeeds(c.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: []job.ID{id}, Payload: reordered}))(t)
	_, _ = c.Wait(ctx, id) // the job fails
	succeeds(c.DeadLetters.Retry(ctx, client.DeadLetterSelection{IDs: []job.ID{id}, Payload: payload("valid")}))(t)
	equal(t, succeeds(c.Wait(ctx, id))(t).State, job.Completed)
	first := <-keys
	equal(t, fmt.Sprint(<-keys == first, <-keys == first, <-keys == first, <-keys == first, <-keys == first), "true true true true false")
}
