package simulation

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing/synctest"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/internal/seam"
)

const nodeURL = "http://127.0.0.1:7700"

// node is a running server. A restart creates a new node on the same data directory.
type node struct {
	apiHandler http.Handler
	consensus  *fakeConsensus
	machine    *fsm.Machine
	listener   *memoryListener
	stop       func()
}

func (e *episode) startNode() {
	n := &node{listener: &memoryListener{conns: make(chan net.Conn), closed: make(chan struct{})}}
	srv, api, err := server.NewSimulated(server.Config{
		Data: filepath.Join(e.dir, "node"), Memory: 8 << 30, BackupEvery: -1, SecretsKeyFile: e.writeSecretsKeyFile(),
		Log:      slog.New(failOnErrorHandler{e}),
		Tracing:  e.tracing,
		OnRepair: func(description string) { e.failf("the scheduler's soft state was wrong: %s", description) },
	}, seam.Overrides{HTTPListener: n.listener, SchedulerMaxGroupBytes: e.schedulerMaxGroupBytes, NewNode: func(cfg cluster.Config) seam.Node {
		n.consensus, n.machine = newFakeConsensus(cfg, e.raftLog), cfg.Machine.(*fsm.Machine)
		return n.consensus
	}})
	if err != nil {
		e.t.Fatalf("start the server: %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := srv.Run(ctx); err != nil {
			e.failf("the server stopped: %v", err)
		}
	})
	n.apiHandler, n.stop = api, func() { cancel(); running.Wait() }
	e.currentNode.Store(n)
	synctest.Wait()
}

// failOnErrorHandler fails the test for every message that the server logs at the error level. That includes
// panics in request handlers and failures of the leader's services.
type failOnErrorHandler struct{ e *episode }

func (failOnErrorHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h failOnErrorHandler) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	for a := range r.Attrs {
		text += " " + a.String()
	}
	if r.Level >= slog.LevelError {
		h.e.failf("the server logged an error: %s", text)
	} else if protocolErrorPattern.MatchString(text) && !strings.Contains(text, "agent="+rawAgent) {
		h.e.failf("the server rejected a message from the Go SDK: %s", text)
	} else if *flagTraceOps {
		fmt.Println("    logged:", text)
	}
	return nil
}

var protocolErrorPattern = regexp.MustCompile(`code=(invalid_message|malformed_frame|unexpected_message)`)

func (h failOnErrorHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h failOnErrorHandler) WithGroup(string) slog.Handler      { return h }

// memoryListener accepts the in-memory connections of agents.
type memoryListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *memoryListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *memoryListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *memoryListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7700} }

func (l *memoryListener) dial(ctx context.Context) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
