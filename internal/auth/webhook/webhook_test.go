package webhook

import (
	"encoding/hex"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"
)

// GitHub's example is from https://docs.github.com/webhooks/using-webhooks/validating-webhook-deliveries,
// and Svix's is from https://docs.svix.com/receiving/verifying-payloads/how. The Stripe signatures
// were computed with Python's hmac module.
const (
	gitHubSecret, gitHubBody = "It's a Secret to Everybody", "Hello, World!"
	gitHubSignature          = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17"
	secret                   = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
	svixID, svixBody         = "msg_p5jXN8AQM9LWM0D4loKWxJek", `{"test": 2432232314}`
	svixSignature            = "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="
	stripeBody               = `{"id":"evt_1","pending_webhooks":2}`
	stripeSignature          = "6799480f3c359ea3e57721172d9cc522e8b883ea0f10a237de77541a5abb3a53"
	stripeRetryBody          = `{"id":"evt_1","pending_webhooks":1}`
	stripeRetry              = "t=1614265390,v1=4532e6890ffe2ad563a6b7f6fa3e267a3dc536d71f948b15cc015c77f32264d0"
	timestamp                = "1614265330"
)

var signedAt = time.Unix(1614265330, 0)

func headers(pairs ...string) http.Header {
	h := http.Header{}
	for i := 0; i < len(pairs); i += 2 {
		h.Add(pairs[i], pairs[i+1])
	}
	return h
}

func standardHeaders(prefix, id, signature string, more ...string) http.Header {
	return headers(append(more, prefix+"id", id, prefix+"timestamp", timestamp, prefix+"signature", signature)...)
}

func TestVerify(t *testing.T) {
	t.Parallel()
	stripe := func(value string) http.Header { return headers("Stripe-Signature", value) }
	valid := "t=" + timestamp + ",v1=" + stripeSignature
	for _, c := range []struct {
		name         string
		scheme       SignatureScheme
		secret, body string
		header       http.Header
		age          time.Duration
		want         string // part of the error, or "" for a valid request
	}{
		{"GitHub", GitHub, gitHubSecret, gitHubBody, headers("X-Hub-Signature-256", gitHubSignature), 0, ""},
		{"GitHub, changed body", GitHub, gitHubSecret, gitHubBody + " ", headers("X-Hub-Signature-256", gitHubSignature), 0, "does not match"},
		{"GitHub, empty signature", GitHub, gitHubSecret, gitHubBody, headers("X-Hub-Signature-256", "sha256="), 0, "does not match"},
		{"Svix", Svix, secret, svixBody, standardHeaders("svix-", svixID, svixSignature), 0, ""},
		{"Standard, rotation", Standard, secret, svixBody, standardHeaders("webhook-", svixID, "v1,AAAA v2,x "+svixSignature), 0, ""},
		{"Svix, changed ID", Svix, secret, svixBody, standardHeaders("svix-", "other", svixSignature), 0, "does not match"},
		{"Svix, old", Svix, secret, svixBody, standardHeaders("svix-", svixID, svixSignature), 301 * time.Second, "five minutes"},
		{"Stripe", Stripe, secret, stripeBody, stripe(valid), 300 * time.Second, ""},
		{"Stripe, rotation", Stripe, secret, stripeBody, stripe("v1=00," + valid + ",v1=zz,v0=00"), 0, ""},
		{"Stripe, only v0", Stripe, secret, stripeBody, stripe("t=" + timestamp + ",v0=" + stripeSignature), 0, "needs a signature"},
		{"Stripe, old", Stripe, secret, stripeBody, stripe(valid), 301 * time.Second, "five minutes"},
		{"Stripe, future", Stripe, secret, stripeBody, stripe(valid), -301 * time.Second, "five minutes"},
		{"Stripe, no timestamp", Stripe, secret, stripeBody, stripe("v1=" + stripeSignature), 0, "Unix epoch"},
		{"Stripe, new timestamp last", Stripe, secret, stripeBody, stripe(valid + ",t=1614268930"), time.Hour, "does not match"},
		{"Stripe, new timestamp first", Stripe, secret, stripeBody, stripe("t=1614268930," + valid), time.Hour, "five minutes"},
		{"Stripe's signature in GitHub's header", Stripe, secret, timestamp + "." + stripeBody, headers("X-Hub-Signature-256", "sha256="+stripeSignature), time.Hour, "needs a signature"},
		{"GitHub's scheme for a Standard webhook", Standard, gitHubSecret, gitHubBody, headers("X-Hub-Signature-256", gitHubSignature), 0, "needs a signature"},
		{"no scheme", "", gitHubSecret, gitHubBody, headers("X-Hub-Signature-256", gitHubSignature), 0, "unknown"},
	} {
		d, err := c.scheme.Verify([]byte(c.secret), c.header, []byte(c.body), signedAt.Add(c.age))
		if c.want == "" && (err != nil || d.DedupKey == "") || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %+v and error %v, want error %q", c.name, d, err, c.want)
		}
	}
}

func TestUnsignedHeadersDoNotAffectDeduplication(t *testing.T) {
	t.Parallel()
	key := func(s SignatureScheme, secret, body string, h http.Header) string {
		t.Helper()
		d, err := s.Verify([]byte(secret), h, []byte(body), signedAt)
		if err != nil {
			t.Fatal(err)
		}
		return d.DedupKey
	}
	forged := func(more ...string) []string {
		return append(more, "X-GitHub-Delivery", "forged", "Idempotency-Key", "forged")
	}
	gitHub := key(GitHub, gitHubSecret, gitHubBody, headers("X-Hub-Signature-256", gitHubSignature))
	svix := key(Svix, secret, svixBody, standardHeaders("svix-", svixID, svixSignature))
	stripe := key(Stripe, secret, stripeBody, headers("Stripe-Signature", "t="+timestamp+",v1="+stripeSignature))
	for i, pair := range [][2]string{
		{gitHub, key(GitHub, gitHubSecret, gitHubBody, headers(forged("X-Hub-Signature-256", gitHubSignature, "Webhook-Id", "forged")...))},
		{svix, key(Svix, secret, svixBody, standardHeaders("svix-", svixID, svixSignature, forged("Webhook-Id", "forged")...))},
		{svix, key(Svix, secret, svixBody, standardHeaders("webhook-", svixID, svixSignature, forged("Svix-Id", "forged")...))},
		{stripe, key(Stripe, secret, stripeRetryBody, headers(forged("Stripe-Signature", stripeRetry, "Webhook-Id", "forged")...))},
	} {
		if pair[0] != pair[1] {
			t.Errorf("repetition %d has the key %s, want %s", i, pair[1], pair[0])
		}
	}
	const other = `{"id":"evt_2","ID":"evt_1"}` // field names are case-sensitive
	signature := hex.EncodeToString(sign([]byte(secret), timestamp+".", []byte(other)))
	if key(Stripe, secret, other, headers("Stripe-Signature", "t="+timestamp+",v1="+signature)) == stripe {
		t.Error("two Stripe events have the same key")
	}
}

func TestFormPayload(t *testing.T) {
	t.Parallel()
	const payload = `{"a":"b & c+d"}`
	if got, err := JSONFromFormBody([]byte("payload=" + url.QueryEscape(payload))); err != nil || string(got) != payload {
		t.Errorf("got %s, %v", got, err)
	}
	for _, body := range []string{"", `{"title":"&payload={}&"}`, "payload=1&payload=2", "payload=%zz"} {
		if got, err := JSONFromFormBody([]byte(body)); err == nil {
			t.Errorf("%s: got %s, want an error", body, got)
		}
	}
}

func TestHeadersJSONOmitsCredentials(t *testing.T) {
	t.Parallel()
	h := headers("X-GitHub-Event", "push", "Via", "a", "Via", "b")
	for name := range strings.FieldsSeq("Authorization Proxy-Authorization Cookie X-Hub-Signature X-Hub-Signature-256 Stripe-Signature Svix-Signature Webhook-Signature X-Gitlab-Token X-Api-Key") {
		h.Set(name, "credential")
	}
	if got, want := string(HeadersJSON(h)), `{"via":"a, b","x-github-event":"push"}`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func FuzzVerify(f *testing.F) {
	f.Add("t="+timestamp+",v1=00", timestamp, stripeBody)
	f.Add("v1,AAAA v1,", "-9223372036854775808", "payload=%7B%7D")
	f.Fuzz(func(t *testing.T, signature, at, body string) {
		h := headers("X-Hub-Signature-256", signature, "Stripe-Signature", signature, "Svix-Signature", signature, "Svix-Id", "1", "Svix-Timestamp", at)
		for _, s := range SignatureSchemes() {
			if _, err := SignatureScheme(s).Verify([]byte("unguessable"), h, []byte(body), signedAt); err == nil {
				t.Errorf("%s accepted a request that was not signed with the secret", s)
			}
		}
		_, _ = JSONFromFormBody([]byte(body))
	})
}
