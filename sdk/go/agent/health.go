package agent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"
)

const healthAddrOff = "off"

// Ready reports whether the cluster has accepted the agent's connection and the agent is not draining.
// Use it in your program's readiness check, or set Config.HealthAddr.
func (a *Agent) Ready() bool {
	a.executor.mu.Lock()
	defer a.executor.mu.Unlock()
	return a.currentSession.Load() != nil && !a.executor.draining
}

// startHealthServer serves Config.HealthAddr until stop is called.
func (a *Agent) startHealthServer(ctx context.Context) (stop func(), err error) {
	if a.cfg.HealthAddr == healthAddrOff {
		return func() {}, nil
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", a.cfg.HealthAddr)
	if err != nil {
		return nil, fmt.Errorf("agent: cannot serve the readiness check: %w; choose another health address", err)
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if a.Ready() {
			_, _ = w.Write([]byte("ready\n"))
		} else {
			http.Error(w, "the agent is disconnected or draining", http.StatusServiceUnavailable)
		}
	})

	server := &http.Server{Handler: mux, ReadTimeout: 10 * time.Second}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = server.Serve(listener)
	}()
	return func() {
		_ = server.Close()
		<-done
	}, nil
}
