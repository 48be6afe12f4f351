package cli

import (
	"context"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
)

// SIGHUPHandler determines the effect of SIGHUP. By default, SIGHUP means that the terminal was
// closed, and the signal interrupts the command like Ctrl-C. A long-running command can call
// OnReload so that SIGHUP makes the command reload its files instead.
//
// The methods are safe for concurrent use. OnReload does nothing on a nil *SIGHUPHandler.
type SIGHUPHandler struct {
	mu         sync.Mutex
	reloadFunc func()
}

// OnReload arranges for f to be called on each SIGHUP. It replaces the previous function.
func (h *SIGHUPHandler) OnReload(f func()) {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.reloadFunc = f
}

// tryReload calls the reload function and reports whether one was registered.
func (h *SIGHUPHandler) tryReload() bool {
	h.mu.Lock()
	f := h.reloadFunc
	h.mu.Unlock()
	if f == nil {
		return false
	}
	f()
	return true
}

// duplicateSignalWindow is how long signals are ignored after the first one. Under a wrapper such
// as npx, one Ctrl-C arrives twice: from the terminal, and from the wrapper, which may delay it.
const duplicateSignalWindow = time.Second

// handleSignals installs the signal handlers. The first SIGINT or SIGTERM cancels the command. If
// another SIGINT or SIGTERM follows, handleSignals calls exitNow. SIGQUIT keeps Go's default
// behavior: a stack dump and exit code 2.
func handleSignals(cancel context.CancelCauseFunc, hangup *SIGHUPHandler, exitNow func(code int)) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	hangups := make(chan os.Signal, 1)
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, SIGHUP is ignored and must stay ignored
		signal.Notify(hangups, syscall.SIGHUP)
	}

	stopping, stop := context.WithCancel(context.Background())
	go func() { // SIGHUP gets its own goroutine, so that a slow reload cannot delay SIGINT or SIGTERM
		defer stop()
		for range hangups {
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

		firstSignalAt := time.Now()
		cancel(exit.ErrInterrupted)
		for range signals {
			if time.Since(firstSignalAt) >= duplicateSignalWindow {
				exitNow(exit.Interrupted)
			}
		}
	}()
}
