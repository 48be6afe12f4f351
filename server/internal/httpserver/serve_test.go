package httpserver

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-l; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error {
	close(l)
	return nil
}

func (pipeListener) Addr() net.Addr { return &net.TCPAddr{} }

func TestIdleConnectionOutlastsLoadBalancer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		listener := make(pipeListener)
		srv := newServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), time.Minute)
		go srv.Serve(listener)
		defer srv.Close()

		conn, serverEnd := net.Pipe()
		listener <- serverEnd
		responses := bufio.NewReader(conn)
		request := func() error {
			if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: node\r\n\r\n"); err != nil {
				return err
			}
			_, err := http.ReadResponse(responses, nil)
			return err
		}

		for _, idle := range []time.Duration{0, 601 * time.Second} {
			time.Sleep(idle)
			if err := request(); err != nil {
				t.Fatalf("after %s: %v", idle, err)
			}
		}
		time.Sleep(time.Hour)
		if request() == nil {
			t.Error("the connection is still open after an idle hour")
		}
	})
}
