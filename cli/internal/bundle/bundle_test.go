package bundle

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestUnlistedFieldsAreOmitted(t *testing.T) {
	got, err := clusterFields.filterJSON([]byte(`{"term":9007199254740993,"added":"PLANTED","state":{"PLANTED":1},
		"members":[{"id":"n1","stuck":"PLANTED","conflicts":["PLANTED"],"added":{"id":"PLANTED"}}]}`))
	if s := string(got); err != nil || strings.Contains(s, "PLANTED") || !strings.Contains(s, `"n1"`) || !strings.Contains(s, "9007199254740993") {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestFilterLogLine(t *testing.T) {
	for line, want := range map[string]string{
		`time=1 level=WARN msg="a b" error="PLANTED" term=2`:               `1 WARN "a b" term="2"`,
		`{"time":"1","level":"WARN","msg":"a","error":"PLANTED","term":2}`: `1 WARN "a" term="2"`,
		`time=1 level=WARN msg=a error="truncated node=PLANTED`:            `1 WARN "a"`,
		`time=1 level=DEBUG msg=PLANTED`:                                   "",
		"panic: PLANTED":                                                   "",
		"goroutine 7 [running]:":                                           "goroutine 7",
		"\t/home/PLANTED/fsm/apply.go:12 +0x1d":                            "fsm/apply.go:12",
	} {
		if got := filterLogLine(line); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

// FuzzLog checks that the text of an error has no effect on the filtered log.
func FuzzLog(f *testing.F) {
	f.Add(`x" node=PLANTED \`)
	f.Add("x\ntime=1 level=INFO msg=PLANTED")
	f.Fuzz(func(t *testing.T, text string) {
		filterLog(text)
		filtered := func(text string) []byte {
			var log bytes.Buffer
			r := slog.NewRecord(time.Unix(1, 0), slog.LevelWarn, "failed", 0)
			r.Add("error", text, "term", 2)
			slog.NewTextHandler(&log, nil).Handle(t.Context(), r)
			slog.NewJSONHandler(&log, nil).Handle(t.Context(), r)
			out, _ := filterLog(log.String())
			return out
		}
		if got, want := filtered(text), filtered(""); !bytes.Equal(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func TestTokenIsNotSentToUnsafeAddresses(t *testing.T) {
	for _, tt := range []struct {
		given, advertised string
		want              bool
	}{
		{"https://a", "https://b", true},
		{"https://a", "http://127.0.0.1", false},
		{"https://a", "https://user:password@b", false},
		{"http://127.0.0.1", "http://b", false},
	} {
		if got := (Cluster{Addrs: []string{tt.given}, Token: "t"}).mayContact(tt.advertised); got != tt.want {
			t.Errorf("%+v: got %t", tt, got)
		}
	}
}

func TestManifestOmitsErrorText(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"detail":"PLANTED"}`, http.StatusServiceUnavailable)
	}))
	defer node.Close()
	b := New("test")
	b.AddNodes(t.Context(), Cluster{Addrs: []string{node.URL}, HTTP: node.Client()})
	manifest, err := marshal(b)
	if err != nil || bytes.Contains(manifest, []byte("PLANTED")) || len(b.Missing) != 1 || b.Missing[0].Detail != "PLANTED" {
		t.Errorf("got %s, %v, %v", manifest, b.Missing, err)
	}
}
