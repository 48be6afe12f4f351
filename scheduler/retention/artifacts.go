package retention

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// maxArtifactsPerSweep limits the expired artifacts that one sweep holds in memory.
	maxArtifactsPerSweep = 10_000
	// referenceScanInterval is the time between two searches for references. A search may read
	// every unfinished job and run, so it runs less often than a sweep.
	referenceScanInterval = 10 * time.Minute
	// referencedArtifactGrace is how far the expiry of a referenced artifact is postponed.
	referencedArtifactGrace = job.Hour
	// artifactBytesPerPause is how much content a sweep deletes before it pauses.
	artifactBytesPerPause = 16 << 20
)

// expireArtifactsLoop periodically deletes abandoned uploads and expired artifacts.
func (s *Service) expireArtifactsLoop(ctx context.Context, _ uint64) error {
	var nextScan time.Time
	for ctxutil.Sleep(ctx, sweepInterval) {
		due, err := s.machine.Query().DueArtifacts(ctx, s.machine.Now(), maxArtifactsPerSweep)
		isComplete := func(a *model.Artifact) bool { return a.Complete }
		if len(due) < maxArtifactsPerSweep && time.Now().Before(nextScan) {
			due = slices.DeleteFunc(due, isComplete) // uploads need no search for references
		} else if slices.ContainsFunc(due, isComplete) {
			nextScan = time.Now().Add(referenceScanInterval)
		}

		if err == nil {
			err = s.expireArtifacts(ctx, due)
		}
		obs.LogFailure(ctx, s.log, err, "failed to delete expired artifacts")
	}
	return nil
}

// expireArtifacts deletes the given rows, except that it postpones the expiry of referenced artifacts.
func (s *Service) expireArtifacts(ctx context.Context, due []*model.Artifact) (err error) {
	unreferenced := map[model.Key]bool{}
	for _, a := range due {
		if a.Complete {
			unreferenced[a.Key()] = true
		}
	}
	if len(unreferenced) > 0 {
		unreferenced, err = s.machine.Query().UnreferencedArtifacts(ctx, unreferenced)
		if err != nil {
			return err
		}
	}

	var items []command.Item
	var bytes int64
	for i, a := range due {
		expire := &command.ExpireArtifact{Name: a.KeyName(), ExpiresAt: a.ExpiresAt}
		if a.Complete && !unreferenced[a.Key()] {
			expire.KeepUntil = s.machine.Now().Add(referencedArtifactGrace)
		} else {
			bytes += a.Received
		}
		items = append(items, command.Item{Namespace: a.Namespace, Command: expire})
		isPageComplete := i == len(due)-1 || len(items) >= maxDeletesPerCommand || bytes >= artifactBytesPerPause
		if !isPageComplete {
			continue
		}

		if _, err := s.propose(ctx, items...); err != nil {
			return err
		}
		// Write the deletions now, so that they do not add up to one long transaction.
		if err := s.machine.Flush(ctx); err != nil || !ctxutil.Sleep(ctx, pauseBetweenSweepPages) {
			return err
		}
		items, bytes = nil, 0
	}
	return nil
}
