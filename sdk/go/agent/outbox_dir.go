package agent

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/atomicfs"
)

// openOutboxDir locks the Config.Outbox directory and loads its results.
// Closing the returned value releases the lock.
func (a *Agent) openOutboxDir() (io.Closer, error) {
	dir := a.cfg.Outbox
	// Creating the outbox may create the key's directory as one of its parents.
	if keyDir := filepath.Dir(a.cfg.KeyFile); strings.HasPrefix(filepath.Clean(dir), keyDir+string(filepath.Separator)) {
		if err := atomicfs.MkdirUnversioned(keyDir); err != nil {
			return nil, err
		}
	}

	if err := atomicfs.ProtectDir(dir); err != nil {
		return nil, err
	}
	lock, err := atomicfs.LockDir(dir, cmp.Or(a.cfg.Namespace, job.DefaultNamespace)+"/"+a.cfg.ID)
	if err != nil {
		return nil, err
	}
	a.outboxLockFileWatcher.SetGroup("lock", atomicfs.LockFilePath(dir))
	if err := a.executor.loadSpool(dir); err != nil {
		_ = lock.Close()
		return nil, err
	}
	return lock, nil
}

// watchOutboxDir returns an error if the Config.Outbox directory is removed or replaced. It returns
// nil when ctx is cancelled.
func (a *Agent) watchOutboxDir(ctx context.Context) error {
	if err := a.outboxLockFileWatcher.Watch(ctx); err != nil {
		return fmt.Errorf("agent: the outbox can no longer store results: %w; "+
			"restore the directory if it still exists, then restart the agent", err)
	}
	return nil
}
