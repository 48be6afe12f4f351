package reload

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/blocking"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// reloadableSource is a part of the configuration that can be read again.
type reloadableSource struct {
	name string
	// reread reads the source again and reports whether it has changed. After an error, the old
	// value stays in effect.
	reread        func(context.Context) (changed bool, err error)
	lastPollError string // kept so that a repeated error is logged only once
}

// Registry holds the reloadable parts of a node's configuration. Register all the parts before you
// call Run or Reload. Those two methods are safe for concurrent use.
type Registry struct {
	log     *slog.Logger
	mu      sync.Mutex // serializes reads
	sources []reloadableSource
}

// NewRegistry returns an empty registry that logs the outcome of each reload.
func NewRegistry(log *slog.Logger) *Registry { return &Registry{log: log} }

// ReadTimeout is how long the node waits for a configuration file that it reads while running.
const ReadTimeout = 2 * time.Second

// Add registers a function that reads the given files again. It is called with a timeout, so that a
// hung file system cannot block the caller for long.
func (re *Registry) Add(name string, read func() (changed bool, err error), paths ...string) {
	guard := blocking.NewGuard(ReadTimeout)
	re.sources = append(re.sources, reloadableSource{
		name: name,
		reread: func(ctx context.Context) (bool, error) {
			return blocking.CallRejectingPipes(ctx, guard, read, paths...)
		},
	})
}

// pollInterval is the time between two polls.
const pollInterval = 2 * time.Second

// Run polls the files until ctx ends.
func (re *Registry) Run(ctx context.Context) error {
	for ctxutil.Tick(ctx, pollInterval) {
		re.readAll(ctx, false)
	}
	return nil
}

// Reload reads all registered files and logs the outcome for each.
func (re *Registry) Reload(ctx context.Context) {
	re.readAll(ctx, true)
	if len(re.sources) == 0 {
		re.log.InfoContext(ctx, "this node has no configuration files to reload")
	}
}

// readAll reads all files. Unless verbose is set, it logs only changes and new errors.
func (re *Registry) readAll(ctx context.Context, verbose bool) {
	re.mu.Lock()
	defer re.mu.Unlock()

	for i := range re.sources {
		source := &re.sources[i]
		changed, err := source.reread(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil && (verbose || err.Error() != source.lastPollError):
			re.log.ErrorContext(ctx, "cannot reload a configuration file; keeping the previous value",
				obs.Component(source.name), obs.Err(err))
		case changed:
			re.log.InfoContext(ctx, "reloaded a changed configuration file", obs.Component(source.name))
		case verbose:
			re.log.InfoContext(ctx, "the configuration file is unchanged", obs.Component(source.name))
		}
		source.lastPollError = fmt.Sprint(err)
	}
}
