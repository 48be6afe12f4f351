package detector

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/internal/failures"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// A result log gets a summary when it has dueCounts counts or dueResults results. Readers evaluate the
// later results themselves, so these values limit the size of a row and the work of a health check, and
// do not delay an alert.
const (
	dueCounts  = 16
	dueResults = 256
)

const (
	scanInterval = time.Second
	// maxBatch limits the summaries in one proposal. Each has at most a few kilobytes.
	maxBatch = 128
)

// Config holds the dependencies of a Service.
type Config struct {
	Machine *fsm.Machine
	Propose leader.ProposeFunc
	// Log may be nil.
	Log *slog.Logger
}

// Service writes the summaries of result logs.
type Service struct {
	cfg Config
}

// New returns a Service, which is idle until Lead is called.
func New(cfg Config) *Service {
	cfg.Log = obs.OrDiscard(cfg.Log)
	cfg.Propose = leader.WithRetryExceptDiskFull(cfg.Propose, cfg.Log)
	return &Service{cfg: cfg}
}

// Lead runs the service for one leadership term, until ctx is done.
func (s *Service) Lead(ctx context.Context, _ uint64) error {
	for ctxutil.Sleep(ctx, scanInterval) {
		err := s.saveSummaries(ctx)
		obs.LogFailure(ctx, s.cfg.Log, err, "failed to save failure statistics")
	}
	return nil
}

// saveSummaries does not need the results of its commands, because a log stays due until one succeeds.
func (s *Service) saveSummaries(ctx context.Context) error {
	for logs := range slices.Chunk(s.cfg.Machine.ResultLogs(isDue), maxBatch) {
		settings := s.cfg.Machine.Settings().EffectiveSettings()
		items := make([]command.Item, len(logs))
		for i := range logs {
			summary, err := summarize(&logs[i], settings)
			if err != nil {
				return err
			}
			items[i] = command.Item{Namespace: logs[i].Namespace, Command: summary}
		}

		if _, err := s.cfg.Propose(ctx, items...); err != nil {
			return err
		}
	}
	return nil
}

func isDue(log *record.ResultLog) bool {
	var results int64
	for i := range log.Counts {
		results += log.Counts[i].Count
	}
	return len(log.Counts) >= dueCounts || results >= dueResults
}

// summarize returns the command that summarizes all of a log's results.
func summarize(log *record.ResultLog, settings *model.Settings) (*command.SummarizeResults, error) {
	encoded, err := failures.Evaluate(log, settings).MarshalMsg(nil)
	if err != nil {
		return nil, fmt.Errorf("encode the statistics of %v: %w", log.Subject, err)
	}

	c := &command.SummarizeResults{Subject: log.Subject, ExpectedVersion: log.Version, Aggregate: encoded}
	for i := range log.Counts {
		c.Covered = append(c.Covered, log.Counts[i].Count)
	}
	return c, nil
}
