package server

import (
	"context"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/blocking"
	"github.com/orrery-io/orrery/internal/obs"
)

// reload is something of the configuration that can be read again while the node runs.
type reload struct {
	name string
	// read reads it, and reports whether it has changed. After an error everything is as
	// it was.
	read func(context.Context) (changed bool, err error)
	// watched means that it is read again every few seconds, too; complaint is what was
	// wrong the last time.
	watched   bool
	complaint string
}

// reloads are all of them; they are read by one at a time.
type reloads struct {
	list []reload
	mu   sync.Mutex
}

// rereadTimeout is how long the node waits for a configuration file that it reads while running.
const rereadTimeout = 2 * time.Second

// newReload wraps read, which reads the given files, so that it cannot block its caller for long.
func newReload(name string, read func() (changed bool, err error), paths []string) reload {
	guard := blocking.NewGuard(rereadTimeout)
	return reload{name: name, read: func(ctx context.Context) (bool, error) {
		return blocking.Reread(ctx, guard, read, paths...)
	}}
}

// onReload registers a function that Reload calls to read the given files again. Call it only
// during New.
func (s *Server) onReload(name string, read func() (changed bool, err error), paths ...string) {
	s.reloads.list = append(s.reloads.list, newReload(name, read, paths))
}

// onChange is like onReload, but the files are also polled for changes.
func (s *Server) onChange(name string, read func() (changed bool, err error), paths ...string) {
	r := newReload(name, read, paths)
	r.watched = true
	s.reloads.list = append(s.reloads.list, r)
}

// filePollInterval is how often files are read again that may have changed.
const filePollInterval = 2 * time.Second

// watchFiles follows the files until ctx ends. What is wrong with one is logged once.
func (s *Server) watchFiles(ctx context.Context) error {
	tick := time.NewTicker(filePollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
			s.readChanges(ctx)
		}
	}
}

func (s *Server) readChanges(ctx context.Context) {
	s.reloads.mu.Lock()
	defer s.reloads.mu.Unlock()
	for i := range s.reloads.list {
		r := &s.reloads.list[i]
		if !r.watched {
			continue
		}
		changed, err := r.read(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && err.Error() != r.complaint:
			s.log.ErrorContext(ctx, "a file has changed and is wrong; what it said before stays in force", obs.Component(r.name), obs.Err(err))
		case changed:
			s.log.InfoContext(ctx, "a file has changed and is in force", obs.Component(r.name))
		}
		r.complaint = ""
		if err != nil {
			r.complaint = err.Error()
		}
	}
}

// Reload reads again what can be read again while the node runs, and logs what has
// changed. What can't be read stays as it was. It may be called by any goroutine.
func (s *Server) Reload(ctx context.Context) {
	s.reloads.mu.Lock()
	defer s.reloads.mu.Unlock()
	for _, r := range s.reloads.list {
		changed, err := r.read(ctx)
		switch {
		case err != nil:
			s.log.ErrorContext(ctx, "a part of the configuration could not be read again, and stays as it was", obs.Component(r.name), obs.Err(err))
		case changed:
			s.log.InfoContext(ctx, "a part of the configuration was read again, and has changed", obs.Component(r.name))
		default:
			s.log.InfoContext(ctx, "a part of the configuration was read again, and is as it was", obs.Component(r.name))
		}
	}
	if len(s.reloads.list) == 0 {
		s.log.InfoContext(ctx, "there is nothing that this node could read again")
	}
}
