package httpserver

import (
	"net"
	"testing"

	"github.com/orrery-io/orrery/internal/connlimit"
)

func TestProfilingPortEvictsIdleConnections(t *testing.T) {
	t.Parallel()
	l, err := ListenPprof(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for range maxProfileConnections + 4 {
		client, err := net.Dial("tcp", l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
	}
	if s := l.(*connlimit.Listener).Stats(); s.OpenConns != maxProfileConnections || s.EvictedConns != 4 {
		t.Errorf("%+v", s)
	}
}
