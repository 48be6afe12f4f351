package top

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/clipperhouse/displaywidth"
	"github.com/gdamore/tcell/v3"
	"github.com/gdamore/tcell/v3/vt"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// setupTop starts a fake node with three job types, and returns its mux, a client and a view. The
// node reports one more agent each time the overview is fetched.
func setupTop(t *testing.T) (*http.ServeMux, *client.Client, *view) {
	t.Helper()
	mux := http.NewServeMux()
	node := nettest.StartServer(t, mux)
	respond := func(pattern, body string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, body)
		})
	}
	var agents atomic.Int32
	mux.HandleFunc("GET /v1/overview", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"agents":{"ready":%d,"slots":8}}`, agents.Add(1))
	})
	respond("GET /v1/health", `{"status":"warning","conditions":[{"severity":"warning","cause":"2 jobs failed."}]}`)
	respond("GET /v1/stats", `{"counts":{"pending":7,"running":3},"completed_last_minute":1200,"types":[
		{"type":"mail","counts":{"running":3}},{"type":"report","counts":{"pending":5}},{"type":"scan","counts":{"pending":2}}]}`)
	respond("GET /v1/history", `{"series":[{"points":[{},{"completed":1},{"completed":1200,"failed_attempts":2,"wait":{"max":"250ms"}}]}]}`)
	respond("GET /v1/cluster", `{"leader":"n1","servers":[{},{},{}],"members":[{"id":"n1","state":"ready"},{"id":"n2","state":"unreachable"}]}`)
	c, err := client.New(client.Config{Addr: node.URL, HTTP: node.Client()})
	if err != nil {
		t.Fatal(err)
	}
	data, err := fetchSnapshot(t.Context(), c, "default")
	if err != nil {
		t.Fatal(err)
	}
	return mux, c, &view{snapshot: data, namespace: "default"}
}

func TestTopWithoutTerminal(t *testing.T) {
	_, c, _ := setupTop(t)
	want := `nodes      3, leader n1, n2 is unreachable
agents     2 ready, 0 cordoned, 0 draining, 0 offline, 0 of 8 slots busy
jobs       3 active, 7 pending, 0 scheduled

completed  1,200/min      ·▁█
errors     0/min          ··█
max wait   250ms          ··█

health     warning (` + "`orrery doctor`" + ` shows details and fixes)
! 2 jobs failed.

TYPE    SCHEDULED  PENDING  OLDEST  ACTIVE  DONE/MIN  ERRORS/MIN  DEAD
report  0          5        -       0       0         0           0
scan    0          2        -       0       0         0           0
mail    0          0        -       3       0         0           0
`
	var out strings.Builder
	if err := Run(t.Context(), c, &output.Printer{Stdout: &out}, "default"); err != nil || out.String() != want {
		t.Errorf("got error %v and unexpected output:\n%s", err, &out)
	}
}

func TestTopFitsAnyScreen(t *testing.T) {
	_, _, v := setupTop(t)
	for width := 1; width < 90; width += 4 {
		for height := range 18 {
			page := v.render(width, height, v.FetchedAt)
			for _, line := range page {
				if len(page) != height || displaywidth.String(line.text) > width {
					t.Fatalf("%d×%d screen: got %d lines including %q, want an exact fit", width, height, len(page), line.text)
				}
			}
		}
	}
}

func TestTopKeys(t *testing.T) {
	_, _, v := setupTop(t)
	for i, tt := range []struct{ key, want string }{{"k", "report"}, {"j", "scan"}, {"j", "mail"}, {"j", "mail"}, {"k", "scan"}, {"s", "mail"}} {
		v.handleKey(tcell.NewEventKey(tcell.KeyRune, tt.key, tcell.ModNone))
		if got := v.render(80, 14, v.FetchedAt)[12].text; !strings.HasPrefix(got, tt.want) {
			t.Errorf("after key %d (%s): got visible row %q, want %s", i, tt.key, got, tt.want)
		}
	}
}

// recordingScreen passes the text of each frame to onFrame.
type recordingScreen struct {
	tcell.Screen
	onFrame func(text string)
}

func (s recordingScreen) Show() {
	var text strings.Builder
	width, height := s.Size()
	for i := range width * height {
		cell, _, _ := s.Get(i%width, i/width)
		text.WriteString(cell)
	}
	s.onFrame(text.String())
}

func TestTopReconnectsAfterOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mux, c, v := setupTop(t)
		var back atomic.Bool
		mux.HandleFunc("GET /v1/changes", func(w http.ResponseWriter, r *http.Request) {
			if !back.Load() {
				http.Error(w, "no", http.StatusForbidden)
				return
			}
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = io.WriteString(w, "event: changes\ndata: {}\n\n")
			_ = http.NewResponseController(w).Flush()
			<-r.Context().Done()
		})
		terminal := vt.NewMockTerm()
		screen, err := tcell.NewTerminfoScreenFromTty(terminal)
		if err == nil {
			err = screen.Init()
		}
		if err != nil {
			t.Fatal(err)
		}
		defer screen.Fini()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = v.run(ctx, recordingScreen{screen, func(text string) {
			switch old := strings.Contains(text, "old, reconnecting"); {
			case old && strings.Contains(text, "1 ready") && strings.Contains(text, "health     unknown"):
				back.Store(true)
			case !old && strings.Contains(text, "2 ready"):
				terminal.SendRaw([]byte("q"))
			}
		}}, c)
		if err != nil {
			t.Errorf("run() = %v, want nil (outage displayed: %t)", err, back.Load())
		}
	})
}
