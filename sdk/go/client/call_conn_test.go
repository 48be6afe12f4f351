package client_test

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/nettest"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestCallConn covers concurrent calls on one connection, a cancelled call, and reconnecting after
// the connection is lost.
func TestCallConn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hungUp := make(chan uint64, 1)
		srv := nettest.StartServer(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rc := http.NewResponseController(w)
			_ = rc.EnableFullDuplex()
			w.Header().Set("Content-Type", "application/x-ndjson")
			_ = rc.Flush()
			var never uint64
			for lines := bufio.NewScanner(r.Body); lines.Scan(); {
				var c struct {
					ID      uint64
					Agent   string
					Type    string
					Payload json.RawMessage
					Cancel  bool
				}
				if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
					t.Error(err)
				}
				switch {
				case c.Cancel && c.ID == never:
					hungUp <- c.ID
				case c.Type == "never":
					never = c.ID
				case c.Type == "lose":
					return
				default:
					fmt.Fprintf(w, "\n"+`{"id":%d,"agent":%q,"outcome":"completed","result":%s}`+"\n", c.ID, c.Agent, c.Payload)
					_ = rc.Flush()
				}
			}
		}))
		c, err := client.New(client.Config{Addr: srv.URL, HTTP: srv.Client()})
		if err != nil {
			t.Fatal(err)
		}
		line := c.NewCallConn()
		defer line.Close()
		var all sync.WaitGroup
		for i := range 50 {
			all.Go(func() {
				a, err := line.Invoke(t.Context(), fmt.Sprint("a", i), "echo", i, 0)
				if err != nil || a.Agent != fmt.Sprint("a", i) || string(a.Result) != fmt.Sprint(i) {
					t.Errorf("call %d: got %+v, %v; want its own payload echoed", i, a, err)
				}
			})
		}
		all.Wait()
		errStop := errors.New("enough")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(errStop) })
		if _, err := line.Invoke(ctx, "a", "never", nil, 0); !errors.Is(err, errStop) {
			t.Errorf("cancelled call: got error %v, want the context's cause", err)
		}
		<-hungUp
		if _, err := line.Invoke(t.Context(), "a", "lose", nil, 0); err == nil {
			t.Error("call on a lost connection succeeded, want an error")
		}
		if a, err := line.Invoke(t.Context(), "a", "echo", 7, 0); err != nil || string(a.Result) != "7" {
			t.Errorf("call after reconnecting: got %+v, %v; want result 7", a, err)
		}
	})
}
