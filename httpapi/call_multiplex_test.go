package httpapi

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/callapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// TestMultiplexedCalls makes many calls in one request.
func TestMultiplexedCalls(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		b := newCallTestAPI(t)
		var lines strings.Builder
		for i := range 2 * callapi.MaxMultiplexedCalls {
			fmt.Fprintf(&lines, `{"id":%d,"agent":"a%d","type":"echo","payload":[%d]}`+"\n\n", i+1, (i+1)%3+1, i+1)
		}
		for i, line := range []string{
			`{"id":%d,"agent":"a1","type":"fail"}`, `{"id":%d,"agent":"nobody","type":"echo"}`, `{"id":%d,"agent":"a1","typ":"echo"}`,
			`{"id":%d,"agent":"a2","type":"silent","timeout":"1ms"}`, `{"id":%d,"agent":"a1","type":"echo","payload":"` + strings.Repeat("x", callapi.MaxCallLineBytes*7/8) + `"}`,
		} {
			fmt.Fprintf(&lines, line+"\n", 1000+i)
		}
		r := b.sendRequest("POST", "/v1/calls", lines.String(), "Content-Type", rest.MediaNDJSON).wantStatus(200)
		kinds := map[uint64]string{}
		for line := range strings.Lines(string(r.body)) {
			var a api.MultiplexedReply
			if err := json.Unmarshal([]byte(line), &a); err != nil {
				t.Fatal(err)
			}
			kind := "wrong reply"
			switch {
			case a.Error != nil:
				kind = a.Error.Kind
			case a.ID >= 1000 && len(a.Result) > callapi.MaxCallLineBytes/2, string(a.Result) == fmt.Sprintf("[%d]", a.ID) && a.Agent == fmt.Sprintf("a%d", a.ID%3+1):
				kind = "replied"
			}
			if kinds[a.ID] != "" {
				t.Errorf("call %d has two replies", a.ID)
			}
			kinds[a.ID] = kind
		}
		var got []string
		for i := range uint64(5) {
			got = append(got, kinds[1000+i])
			delete(kinds, 1000+i)
		}
		if want := []string{"smtp", "agent_not_found", "invalid_call", "call_timed_out", "replied"}; !slices.Equal(got, want) {
			t.Errorf("got outcomes %q, want %q", got, want)
		}
		for id, kind := range kinds {
			if kind != "replied" {
				t.Errorf("call %d: %s", id, kind)
			}
		}
		if len(kinds) != 2*callapi.MaxMultiplexedCalls {
			t.Errorf("only %d calls got a reply", len(kinds))
		}
		if r := b.sendRequest("POST", "/v1/calls", "{", "Content-Type", rest.MediaNDJSON).wantStatus(200); !strings.Contains(string(r.body), `{"id":0,"agent":"","outcome":"failed","error":{"kind":"invalid_json"`) {
			t.Errorf("invalid JSON: got %s, want an invalid_json reply", r.body)
		}
		b.sendRequest("POST", "/v1/calls", `{}`).wantProblem(http.StatusUnsupportedMediaType, "unsupported_media_type")
	})
}

// TestMultiplexedCallsShareConnection sends more calls on the same connection after each reply, and
// cancels some of the calls.
func TestMultiplexedCallsShareConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		url := a.startServer()
		in, out := io.Pipe()
		defer out.Close()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+"/v1/calls", in)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", rest.MediaNDJSON)
		resp, err := a.host.HTTPClient().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		replies := bufio.NewScanner(resp.Body)
		for i := range 3 {
			// Send three lines: a call that never gets a reply, a cancellation of that call, and an
			// echo call. The next reply must come from the echo call.
			fmt.Fprintf(out, `{"id":%d,"agent":"a2","type":"silent"}`+"\n"+`{"id":%d,"cancel":true}`+"\n"+`{"id":%d,"agent":"a1","type":"echo","payload":%d}`+"\n", i+1, i+1, 100+i, i)
			if want := fmt.Sprintf(`{"id":%d,"agent":"a1","outcome":"completed","result":%d,`, 100+i, i); !replies.Scan() || !strings.HasPrefix(replies.Text(), want) {
				t.Fatalf("got %q, want %s", replies.Text(), want)
			}
		}
		if err := out.Close(); err != nil {
			t.Fatal(err)
		}
		if replies.Scan() {
			t.Errorf("unexpected reply: %s", replies.Text())
		}
		a.wantLongRequests(0)
	})
}

func TestMultiplexedCallsOutlastReadTimeout(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		a := newCallTestAPI(t)
		l, err := a.host.Listen(t.Context(), "tcp", "127.0.0.1:80")
		if err != nil {
			t.Fatal(err)
		}
		srv := &http.Server{Handler: a, ReadTimeout: time.Second}
		go srv.Serve(l)
		defer srv.Close()
		in, out := io.Pipe()
		defer out.Close()
		resp, err := a.host.HTTPClient().Post("http://127.0.0.1/v1/calls", rest.MediaNDJSON, in)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		time.Sleep(2 * srv.ReadTimeout)
		fmt.Fprintln(out, `{"id":1,"agent":"a1","type":"echo","payload":1}`)
		if line, err := bufio.NewReader(resp.Body).ReadString('\n'); !strings.Contains(line, `"outcome":"completed"`) {
			t.Errorf("got %q, %v", line, err)
		}
	})
}
