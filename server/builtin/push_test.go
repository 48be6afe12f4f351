package builtin

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	oldPushKey = "whsec_b2xkb2xkb2xkb2xkb2xkb2xkb2xkb2xk"
	newPushKey = "whsec_bmV3bmV3bmV3bmV3bmV3bmV3bmV3bmV3"
)

func writePushFile(t *testing.T, dir, text string) string {
	t.Helper()
	file := filepath.Join(dir, "keys")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func isSignedBy(text string, h http.Header, body []byte) bool {
	key, _ := webhook.ParseKey(text)
	want := webhook.Sign(h.Get("Webhook-Id"), h.Get("Webhook-Timestamp"), body, key)
	return slices.Contains(strings.Fields(h.Get("Webhook-Signature")), want)
}

const pushSchemaFile = "../../api/push.schema.json"

func answerProbe(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, `{"ready":true}`) }

// startPush starts an agent that pushes every type to an endpoint, which checks each request.
// Every credential contains "hunter".
func startPush(t *testing.T, onProbe, onJob http.HandlerFunc) *fakeNode {
	t.Helper()
	schema := jsonschema.NewCompiler().MustCompile(pushSchemaFile)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var request map[string]any
		body, _ := io.ReadAll(r.Body)
		_ = json.Unmarshal(body, &request)
		_, password, _ := r.BasicAuth()
		isAuthentic := password == "hunter1" && r.Header.Get("X-Token") == "Token hunter4" && isSignedBy(oldPushKey, r.Header, body)
		if err := schema.Validate(request); err != nil || !isAuthentic || r.Header.Get("Accept-Encoding") != "identity" {
			t.Errorf("invalid request: %v %s: %v", r.Header, body, err)
		}
		r.Body = io.NopCloser(bytes.NewReader(body))
		if request["probe"] != nil {
			onProbe(w, r)
		} else {
			onJob(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return startAgentWithHandlers(t, func(a *agent.Agent) {
		err := RegisterPush(a, PushConfig{
			URLs:    map[string]string{"*": "http://u:hunter1@" + server.Listener.Addr().String() + "/hunter2?code=hunter3"},
			KeyFile: writePushFile(t, t.TempDir(), oldPushKey), HeaderFile: writePushFile(t, t.TempDir(), "X-Token: Token hunter4"),
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// describePush returns the outcome, followed by the result or by the error's details.
func describePush(o jobOutcome) string {
	switch {
	case o.ResultDiscarded:
		return "discarded"
	case o.Error == nil:
		return o.Outcome + " " + string(o.Result.Result)
	case o.Error.Permanent:
		return "permanent " + o.Error.Kind
	case o.Unknown != nil:
		return "held " + o.Error.Kind
	case o.Outcome == "snoozed" && o.Error.RetryAfterMillis == 0:
		return o.Error.Kind + " for " + (time.Duration(o.SnoozeMillis) * time.Millisecond).String()
	case o.Error.RetryAfterMillis > 0:
		return o.Error.Kind + " after " + (time.Duration(o.Error.RetryAfterMillis) * time.Millisecond).String()
	}
	return o.Outcome + " " + o.Error.Kind
}

func TestPushResponses(t *testing.T) {
	t.Parallel()
	const held, failed, noResult = "held unknown_outcome", "failed status", "failed bad_result"
	var compressed strings.Builder
	z := gzip.NewWriter(&compressed)
	_, _ = io.WriteString(z, `{"result":1}`)
	_ = z.Close()
	for _, tt := range []struct {
		status                     int // 0 breaks the connection
		header, body, want, reason string
	}{
		{200, "", `{"result":["}\"\\"]}`, `completed ["}\"\\"]`, ""},
		{201, "", `{"result":1,"success":true,"id":"a","message":{},"error":false}`, "completed 1", ""},
		{200, "", "\uFEFF{\r\n \"result\": null\r\n}", "completed null", ""},
		{200, "", "{\"log\":\"a\"}\n\n<br />\n<b>Warning</b>: x<br />\n{main\n{\"result\":1}<html>", "completed 1", ""},
		{200, "Content-Encoding:gzip", compressed.String(), "completed 1", ""},
		{200, "", `{"Result":1,"Error":null}`, "completed 1", ""},
		{204, "", "", "completed ", ""},
		{500, "", `{"result":1}`, "completed 1", ""},
		{200, "", `{"result":"` + strings.Repeat("x", maxMessageBytes+1000) + `"}`, "discarded", ""},
		{200, "", `{"result":NaN}`, "discarded", ""},
		{200, "", `{"result":[NaN],"ok":true}`, "discarded", ""},

		{200, "", `{"result":null,"error":{"message":"full"}}`, "failed error", "full"},
		{200, "", `{"error":"new type","kind":"handler_not_started"}`, "failed bad_payload", "handler_not_started"},
		{404, "", `{"error":"hunter4","permanent":true}`, "permanent error", "***"},
		{503, "Retry-After:5", `{"error":"x","kind":"smtp","retry_after":120}`, "smtp after 2m0s", ""},
		{429, "Retry-After:5", `{"error":"x","kind":"busy"}`, "busy after 5s", ""},
		{429, "Retry-After:5", "", "status after 5s", ""},
		{422, "", `{"status":422,"error":"invalid"}`, failed, "invalid"},
		{403, "", `{"result":null,"errors":[{"message":"denied"}]}`, failed, "denied"},
		{500, "", `{"title":"Error","detail":"full","headers":"hunter"}`, failed, "Error: full"},
		{500, "", `{"message":"hunter1 \/hunter2 hunter3 hunter4 hunter5"}`, failed, "*** /*** *** *** ***"},
		{500, "", `{"message":"<html>hunter"}`, failed, ""},
		{500, "", "hunter\n{\"result\":1}", failed, ""},
		{302, "Location:/hunter", "", failed, ""},
		{200, "", "<html>hunter\n{\"result\":1}", noResult, "HTML page"},
		{200, "", "[\n{\"result\":1}\n]", noResult, ""},
		{200, "", "{\"part\":NaN}\n{\"result\":1}", noResult, "invalid part"},
		{200, "", "{\"ok\":true}\n", noResult, "must end with"},
		{200, "", "", noResult, ""},
		{200, "", `{"Result":null,"Error":"full"}`, noResult, "full"},
		{200, "", "{}", noResult, "undefined"},
		{500, "", "{}", failed, ""},

		{200, "", `{"snooze":"5m"}`, "snoozed for 5m0s", ""},
		{200, "", `{"result":null,"error":null,"snooze":"30"}`, "snoozed for 30s", ""},
		{429, "Retry-After:90", `{"snooze":1.5,"error":"quota of hunter5","kind":"mail"}`, "mail for 1.5s", "quota of ***"},
		{503, "", `{"snooze":60}`, "snoozed for 1m0s", ""},
		{200, "", `{"result":1,"snooze":false}`, "completed 1", ""},
		{200, "", `{"result":1,"snooze":0}`, "completed 1", ""},
		{200, "", `{"result":null,"error":"jammed","snooze":0}`, "failed error", "jammed"},
		{200, "", `{"result":null,"snooze":"0"}`, "snoozed for 1ms", ""},
		{200, "", `{"result":null,"snooze":"soon"}`, "failed error", "number of seconds"},
		{200, "", `{"Result":null,"Snooze":60}`, noResult, ""},

		{0, "", "", held, ""},
		{200, "Transfer-Encoding:chunked", `{"log":"a"}{}`, held, "undefined"},
		{202, "", "{}", held, ""},
		{202, "", "", held, ""},
		{408, "", "stream timeout", held, ""},
		{502, "", `{"error":"bad gateway"}`, held, "bad gateway"},
		{503, "Retry-After:5", `{"message":"Service Unavailable"}`, held, ""},
		{504, "", `{"error":{"code":"504","message":"slow"}}`, held, "slow"},
		{524, "", "", held, ""},
		{500, "", "<html>\n<title>500 - The request timed out.</title>", held, ""},
		{200, "", `{"errorMessage":"Task timed out after 10.01 seconds"}`, held, "10.01"},
		{200, "Transfer-Encoding:chunked", "", held, ""},
		{200, "", "\n\n", held, ""},
		{200, "", `{"result":[1`, held, ""},
		{200, "", "{\"progress\":1}\n<html>hunter", held, "HTML page"},
	} {
		t.Run("", func(t *testing.T) {
			t.Parallel()
			var requests atomic.Int64
			n := startPush(t, answerProbe, func(w http.ResponseWriter, _ *http.Request) {
				requests.Add(1)
				if tt.status == 0 {
					panic(http.ErrAbortHandler)
				}
				if name, value, ok := strings.Cut(tt.header, ":"); ok {
					w.Header().Set(name, value)
				}
				w.WriteHeader(tt.status)
				_, _ = io.WriteString(w, tt.body)
			})
			o := n.runJob("work", "", func(d *wire.Dispatch) { d.Secrets = map[string]string{"S": "hunter5"} })
			stored, _ := json.Marshal([]any{o.Error, o.logLines})
			if got := describePush(o); got != tt.want || requests.Load() != 1 {
				t.Errorf("%d %.60q: got %q after %d requests, want %q", tt.status, tt.body, got, requests.Load(), tt.want)
			}
			if !bytes.Contains(stored, []byte(tt.reason)) || bytes.Contains(stored, []byte("hunter")) {
				t.Errorf("%d %.60q: stored %s, want %q", tt.status, tt.body, stored, tt.reason)
			}
		})
	}
}

func TestPushConfirmedRejectionUsesNoAttempt(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]string{401: "not_ready", 404: "not_ready", 422: "not_ready", 429: "not_ready", 500: "failed", 502: "held"} {
		var broken atomic.Bool
		n := startPush(t, func(w http.ResponseWriter, r *http.Request) {
			if broken.Load() {
				w.WriteHeader(status)
			} else {
				answerProbe(w, r)
			}
		}, func(w http.ResponseWriter, _ *http.Request) {
			if broken.Swap(true) {
				t.Errorf("%d: a job was sent during the outage", status)
			}
			w.WriteHeader(status)
		})
		first, second := describePush(n.runJob("a", "")), n.runJob("b", "")
		if !strings.HasPrefix(first, want) || second.Outcome != "not_ready" {
			t.Errorf("%d: got %s and %s, want %s and not_ready", status, first, second.Outcome, want)
		}
	}
}

func TestPushRequest(t *testing.T) {
	t.Parallel()
	const payload = "{\"z\": 12345678901234567890.10,\n\"a\":\"<&>\u2028\\u00e9\"}"
	n := startPush(t, answerProbe, func(w http.ResponseWriter, r *http.Request) {
		var request struct{ Job jsonObject }
		_ = json.NewDecoder(r.Body).Decode(&request)
		for name, want := range map[string]string{
			"payload": payload, "queue": `"default"`, "max_attempts": "5", "tick": `"1970-01-01T00:00:01Z"`, "checkpoint": "[7]",
			"failure_of": `{"id":3,"state":"failed","error":{"kind":"smtp","message":"refused"}}`,
		} {
			if got := string(request.Job[name]); got != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
		if left := time.Until(fieldAs[time.Time](request.Job, "deadline")); left < time.Hour || r.Header.Get("Traceparent") == "" {
			t.Errorf("got a deadline in %s and the headers %v", left, r.Header)
		}
		_, _ = io.WriteString(w, `{"result":1}`)
	})
	decodeResult[int](t, n.runJob("work", payload, func(d *wire.Dispatch) {
		d.TimeoutMillis = (2 * time.Hour).Milliseconds()
		d.PlannedTickMillis = 1000
		d.FailureOf = &wire.FailedJob{ID: 3, State: "failed", ErrorKind: "smtp", ErrorMessage: "refused"}
		d.Checkpoint = []byte("[7]")
		d.Traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	}))
	published := jsonschema.NewCompiler().MustCompile(pushSchemaFile).Properties["job"].Properties
	for _, field := range reflect.VisibleFields(reflect.TypeFor[jobMessage]()) {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); published[name] == nil {
			t.Errorf("the schema lacks the field %s", name)
		}
	}
}

func TestPushStreamsUntilCancelled(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{})
	n := startPush(t, answerProbe, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, `{"log":"hello"}`+"\n"+`{"progress":40}{"checkpoint":[7]}`)
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
		close(closed)
	})
	id := n.dispatchJob("work", "")
	o := n.waitForOutcome(func(m wire.Message) {
		if m.Checkpoint != nil && string(m.Checkpoint.Data) == "[7]" {
			n.sendCancel(id)
		}
	})
	<-closed
	if got := describePush(o); got != "held cancelled" || o.logAt("info") != "hello;" || len(o.progressReports) != 1 {
		t.Errorf("got %s, %+v", got, o)
	}
}

type roundTripFunc func(*http.Request) (*http.Response, error)

func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func newFakePushClient(transport roundTripFunc) *pushClient {
	credentials, _ := newPushCredentials(&PushConfig{})
	return &pushClient{url: &url.URL{}, credentials: credentials, transport: transport}
}

func TestPushConnectsBeforeTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
		defer cancel()
		c := newFakePushClient(func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		})
		if r := c.post(ctx, "", nil, nil); r.connected || ctx.Err() != nil {
			t.Errorf("got %+v, %v", r, ctx.Err())
		}
	})
}

func newIdleAgent(t *testing.T) *agent.Agent {
	t.Helper()
	a, err := agent.New(agent.Config{Addrs: []string{"127.0.0.1:1"}})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func TestPushHeaderFile(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		cfg := PushConfig{HeaderFile: writePushFile(t, dir, "A: 1"), Log: slog.New(slog.DiscardHandler)}
		c, err := newPushCredentials(&cfg)
		if err != nil {
			t.Fatal(err)
		}
		for _, tt := range [][2]string{{"", "1"}, {"A: 2\ntoken", "1"}, {"A: 2\nIdempotency-Key: x", "1"}, {"# new\r\na:3\r\n", "3"}} {
			writePushFile(t, dir, tt[0])
			time.Sleep(time.Second)
			if got := c.headers.current(t.Context()).Get("A"); got != tt[1] {
				t.Errorf("%q: got %q", tt, got)
			}
		}
		cfg.URLs = map[string]string{"a": "http://localhost:1", "b": "http://localhost:2"}
		if _, err := cfg.routes(); err == nil {
			t.Error("the headers would be sent to two origins")
		}
	})
}

func TestPushKeyRotation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir, a := t.TempDir(), newIdleAgent(t)
		c, err := newPushCredentials(&PushConfig{KeyFile: writePushFile(t, dir, oldPushKey), Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		for attempt, tt := range []struct {
			file         string
			byOld, byNew bool
		}{{oldPushKey, true, false}, {oldPushKey + "\r\n" + newPushKey + "\n", true, true}, {"", true, true}, {"whsec_", true, true}, {newPushKey, false, true}} {
			writePushFile(t, dir, tt.file)
			time.Sleep(time.Second)
			body := []byte("{}")
			h := c.signature(t.Context(), pushMessageID(a, &agent.RawJob{ID: 1, Attempt: attempt}), body)
			if isSignedBy(oldPushKey, h, body) != tt.byOld || isSignedBy(newPushKey, h, body) != tt.byNew {
				t.Errorf("%+v: got %v", tt, h)
			}
			if id := h.Get("Webhook-Id"); id != pushMessageID(a, &agent.RawJob{ID: 1}) || id == pushMessageID(a, &agent.RawJob{ID: 2}) {
				t.Errorf("%s does not identify the job", id)
			}
		}
	})
}

func TestPushConfigErrors(t *testing.T) {
	t.Parallel()
	for flag, want := range map[string]string{
		"a=https://example.com/hunter2": "must be signed", "a=localhost:80/hunter2": "must look like",
		"https://x/hunter2?a=b": "the job type", "echo=http://[::1]": "already has a handler",
		"a=http://localhost/hunter2,b=http://localhost/": "after a comma",
	} {
		a := newIdleAgent(t)
		Register(a)
		typ, address, _ := strings.Cut(flag, "=")
		err := RegisterPush(a, PushConfig{URLs: map[string]string{typ: address}})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %q", flag, err, want)
		}
	}
}
