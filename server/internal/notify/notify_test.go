package notify

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
)

func TestNotify(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch r.URL.Path {
		case "/ok":
			_, _ = w.Write([]byte(`{"got":` + string(body) + `,"from":"` + r.Header.Get("X-From") + `"}`))
		case "/away":
			http.Redirect(w, r, "/ok", http.StatusTemporaryRedirect)
		default:
			http.Error(w, "not today", http.StatusTeapot)
		}
	}))
	defer s.Close()
	sender, err := NewSender([]string{strings.TrimPrefix(s.URL, "http://")})
	if err != nil {
		t.Fatal(err)
	}
	n := &workflow.NotifyRequest{URL: s.URL + "/ok", Method: "POST", Headers: job.Labels{{Key: "x-from", Value: "orrery"}}, Body: job.JSON(`[1]`), Timeout: job.Minute}
	if got, failed := sender.Send(t.Context(), n); failed != nil || string(got) != `{"status":200,"body":{"got":[1],"from":"orrery"}}` {
		t.Errorf("got %s, %+v", got, failed)
	}
	for path, want := range map[string]string{"/tea": "418 I'm a teapot: not today", "/away": "307"} {
		n.URL = s.URL + path
		if _, failed := sender.Send(t.Context(), n); failed == nil || failed.Kind != "rejected" || !strings.Contains(failed.Message, want) || strconv.Itoa(failed.HTTPStatus) != want[:3] {
			t.Errorf("%s: %+v", path, failed)
		}
	}
	strict, err := NewSender(nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, failed := strict.Send(t.Context(), n); failed == nil || failed.Kind != "unreachable" {
		t.Errorf("an address that is not public was reached: %+v", failed)
	}
	if _, err := NewSender([]string{"nowhere"}); err == nil {
		t.Error("NewSender accepted an invalid address")
	}
}

func TestNotifyClosesAStalledHandshake(t *testing.T) {
	t.Parallel()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	sender, err := NewSender([]string{l.Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go sender.Send(ctx, &workflow.NotifyRequest{URL: "https://" + l.Addr().String(), Method: "POST", Timeout: job.Minute})
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(2 * time.Minute))
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	cancel()
	if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the connection outlived its request")
	}
}
