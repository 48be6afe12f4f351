package cli

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// HangupHandler decides what SIGHUP does. After OnReload, it reloads a long-running command's
// files. Otherwise it means that the terminal is gone, and interrupts the command like Ctrl-C. Its
// methods are safe for concurrent use. OnReload does nothing on a nil *HangupHandler.
type HangupHandler struct {
	mu         sync.Mutex
	reloadFunc func()
}

// OnReload makes SIGHUP call f from now on, until the function that it returns is called.
func (h *HangupHandler) OnReload(f func()) (end func()) {
	if h == nil {
		return func() {}
	}
	h.setReload(f)
	return func() { h.setReload(nil) }
}

func (h *HangupHandler) setReload(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reloadFunc = f
}

// tryReload does what SIGHUP means, and reports false when it means the end.
func (h *HangupHandler) tryReload() bool {
	h.mu.Lock()
	f := h.reloadFunc
	h.mu.Unlock()
	if f == nil {
		return false
	}
	f()
	return true
}

// handleSignals installs the signal handlers. The first SIGINT or SIGTERM cancels the command, and the
// second calls exitNow. SIGQUIT keeps Go's default behavior: a stack dump and exit code 2.
func handleSignals(cancel context.CancelCauseFunc, hangup *HangupHandler, exitNow func(code int)) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	hups := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		signal.Notify(hups, syscall.SIGHUP)
	}
	stopping, stop := context.WithCancel(context.Background())
	go func() { // a reload reads files, so it must not delay the other signals
		defer stop()
		for range hups {
			if stopping.Err() != nil || !hangup.tryReload() {
				return
			}
		}
	}()
	go func() {
		select {
		case <-signals:
			stop()
		case <-stopping.Done():
		}
		cancel(exit.ErrInterrupted)
		<-signals
		exitNow(exit.Interrupted)
	}()
}
