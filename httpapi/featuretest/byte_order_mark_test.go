package featuretest

import (
	"encoding/hex"
	"net/http"
	"strconv"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
)

// withByteOrderMarks returns ASCII text in UTF-8 and in UTF-16, each after its byte order mark.
func withByteOrderMarks(text string) []string {
	utf16 := []byte("\xff\xfe")
	for _, b := range []byte(text) {
		utf16 = append(utf16, b, 0)
	}
	return []string{"\ufeff" + text, string(utf16)}
}

func TestRequestBodyMayStartWithByteOrderMark(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		for _, c := range []struct{ path, media, body string }{
			{"/v1/jobs", "application/json", `{"type":"report"}`},
			{"/v1/jobs/batch?atomic=true", "application/json", `[{"type":"report"}]`},
			{"/v1/jobs/batch?atomic=true", "application/x-ndjson", `{"type":"report"}` + "\n"},
			{"/v1/events", "application/json", `{"type":"order.paid"}`},
		} {
			for _, body := range withByteOrderMarks(c.body) {
				if r := a.sendRequest(http.MethodPost, c.path, body, "Content-Type", c.media); r.status/100 != 2 {
					t.Errorf("%s with %q: got %d %s", c.path, body, r.status, r.body)
				}
			}
		}
	})
}

func TestSignedWebhookMayStartWithByteOrderMark(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newWebhookAPI(t, `webhook: {name: hook, secret: s, signature: stripe}, input: {ref: "${{ body.ref }}"}`)
		var runs []api.WebhookResult
		for _, body := range withByteOrderMarks(`{"id":"evt_1","ref":"main"}`) {
			at := strconv.FormatInt(time.Now().Unix(), 10)
			signature := hex.EncodeToString(hmacSHA256([]byte("hush-hush"), []byte(at+"."+body)))
			var result api.WebhookResult
			a.post("/v1/hooks/hook", body, "Stripe-Signature", "t="+at+",v1="+signature).wantStatus(http.StatusAccepted).decode(&result)
			runs = append(runs, result)
		}

		var run api.Run
		a.get("/v1/runs/" + runs[0].Run.String()).wantStatus(http.StatusOK).decode(&run)
		if string(run.RunSpec.Input) != `{"ref":"main"}` || runs[1].Run != runs[0].Run {
			t.Errorf("got the input %s and the results %+v, want one run for the event", run.RunSpec.Input, runs)
		}
	})
}
