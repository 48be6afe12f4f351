package notify

import (
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/internal/auth/webhook"
	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"
)

// This test is not in package webhook, because users of the Go SDK would have to download the verifier.
func TestReferenceVerifierAcceptsEachKey(t *testing.T) {
	t.Parallel()
	body, now := []byte("{}"), strconv.FormatInt(time.Now().Unix(), 10)
	signature := webhook.Sign("job_1", now, body, []byte("old"), []byte("new"))
	h := http.Header{"Webhook-Id": {"job_1"}, "Webhook-Timestamp": {now}, "Webhook-Signature": {signature}}
	for key, want := range map[string]bool{"old": true, "new": true, "other": false} {
		verifier, _ := standardwebhooks.NewWebhookRaw([]byte(key))
		if err := verifier.Verify(body, h); (err == nil) != want {
			t.Errorf("key %s: got %v", key, err)
		}
	}
}
