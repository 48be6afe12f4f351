package leader

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Service is a background task that runs only on the leader.
type Service struct {
	// Name identifies the service in errors.
	Name string
	// Lead runs the service for one leadership term, until ctx is done.
	Lead func(ctx context.Context, term uint64) error
}

// errServiceExited is the error that Run reports for a service that returns nil before its context
// is done.
var errServiceExited = errors.New("service exited before the end of the leadership term")

// Run runs services concurrently for one term and waits for all of them to return. It returns nil
// once ctx is done. If a service returns before ctx is done, Run stops the other services. It then
// returns an error that names the first service to return.
func Run(ctx context.Context, term uint64, services []Service) error {
	parent := ctx
	ctx, cancel := context.WithCancelCause(parent)
	defer cancel(nil)

	var wg sync.WaitGroup
	for _, s := range services {
		wg.Go(func() {
			err := s.Lead(ctx, term)
			if err == nil {
				err = errServiceExited
			}
			cancel(fmt.Errorf("%s: %w", s.Name, err)) // no effect if ctx is already done
		})
	}
	wg.Wait()

	if parent.Err() != nil {
		return nil //nolint:nilerr // the term is over
	}
	return context.Cause(ctx)
}

// AfterResume returns a service that waits until the cluster is not paused, and then runs s. A pause
// never begins while services are running, so s does not have to check for one.
func AfterResume(m *fsm.Machine, s Service) Service {
	return Service{
		Name: s.Name,
		Lead: func(ctx context.Context, term uint64) error {
			for ctx.Err() == nil {
				awaitChange := Watch(ctx, m.Feed(), job.SettingsChanged)
				if !m.Settings().Paused {
					return s.Lead(ctx, term)
				}
				awaitChange(time.Hour)
			}
			return nil
		},
	}
}

// ProposeFunc submits commands to the Raft log, waits until this node has applied them, and returns
// one result per command.
type ProposeFunc func(ctx context.Context, items ...command.Item) ([]command.Result, error)

// retryDelay is the delay before a proposal is retried after a transient error.
const retryDelay = 50 * time.Millisecond

// IsPermanent reports whether err means that a command is invalid or too large, so that retrying it
// cannot succeed.
func IsPermanent(err error) bool {
	kind := job.KindOf(err)
	return kind == job.Invalid || kind == job.TooLarge
}

// WithRetry returns a ProposeFunc that retries while the Raft log is unavailable or overloaded. If
// that function returns an error, either the outcome is unknown or ctx is done.
//
// If the log rejects a proposal permanently, the function splits it into smaller and smaller
// proposals until it has isolated the bad item. Only that item fails, and its Result holds the
// error. The same applies to an item that exceeds a quota.
//
// If the disk is full, the function first splits a large proposal, because the parts may fit in the
// remaining space. It then retries the rejected items with backoff until there is space. A retried
// item may therefore be applied after later items of the same proposal.
func WithRetry(propose ProposeFunc, log *slog.Logger) ProposeFunc {
	return retryingProposer{propose, log}.proposeRetryingDiskFull
}

// WithRetryExceptDiskFull is like WithRetry, but does not wait for disk space. It reports a full
// disk in the Result of each affected item (see IsDiskFull).
//
// Use it in a loop that also proposes commands that free disk space. If such a loop waited for
// space, it would never get to propose those commands.
func WithRetryExceptDiskFull(propose ProposeFunc, log *slog.Logger) ProposeFunc {
	return retryingProposer{propose, log}.propose
}

// IsDiskFull reports whether err means that a command was rejected for lack of disk space.
func IsDiskFull(err error) bool { return errors.Is(err, command.ErrDiskFull) }

// maxDiskFullBackoff is the longest wait between two proposals of a command that needs disk space.
const maxDiskFullBackoff = time.Second

func (r retryingProposer) proposeRetryingDiskFull(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	results, err := r.propose(ctx, items...)
	if err != nil {
		return results, err
	}

	for pause := retryDelay; ; pause = min(2*pause, maxDiskFullBackoff) {
		var (
			rejected []command.Item
			indexes  []int
		)
		for i := range results {
			if IsDiskFull(results[i].Error()) {
				rejected = append(rejected, items[i])
				indexes = append(indexes, i)
			}
		}
		if len(rejected) == 0 {
			return results, nil
		}

		if !ctxutil.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
		retried, err := r.propose(ctx, rejected...)
		if err != nil {
			return nil, err
		}

		for i, index := range indexes {
			results[index] = retried[i]
		}
	}
}

type retryingProposer struct {
	baseProposeFunc ProposeFunc
	log             *slog.Logger
}

func (r retryingProposer) propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	for {
		results, err := r.baseProposeFunc(ctx, items...)
		if err == nil || ctx.Err() != nil {
			return results, err
		}

		rejection, _ := errors.AsType[*job.Error](err)
		if rejection != nil && concernsItems(rejection) {
			return r.isolate(ctx, items, rejection)
		}

		if kind := job.KindOf(err); kind != job.Unavailable && kind != job.Overloaded {
			r.log.ErrorContext(ctx, "proposal failed", obs.Count(len(items)), obs.Err(err))
			return nil, err
		}
		if !ctxutil.Sleep(ctx, retryDelay) {
			return nil, err
		}
	}
}

// concernsItems reports whether a rejection may be due to only some items of a proposal. Retrying it
// would hold up the others.
func concernsItems(rejection *job.Error) bool {
	return IsDiskFull(rejection) || IsPermanent(rejection) || rejection.Code == job.CodeQuotaExceeded
}

// minDiskFullSplitBytes applies to a proposal that is rejected for lack of disk space. If the
// proposal is larger than this, it is split in half and each half is proposed separately.
const minDiskFullSplitBytes = 64 << 10

// exceedsEncodedSize reports whether the encoded size of the items exceeds the given limit, in
// bytes.
func exceedsEncodedSize(items []command.Item, limit int) bool {
	for i := range items {
		limit -= items[i].MaxEncodedSize()
		if limit < 0 {
			return true
		}
	}
	return false
}

// isolate finds the items that caused a rejection, by proposing the two halves of items in order.
func (r retryingProposer) isolate(ctx context.Context, items []command.Item, rejection *job.Error) ([]command.Result, error) {
	cannotSplit := len(items) <= 1 || (IsDiskFull(rejection) && !exceedsEncodedSize(items, minDiskFullSplitBytes))
	if cannotSplit {
		if IsPermanent(rejection) {
			r.log.ErrorContext(ctx, "proposal failed", obs.Count(len(items)), obs.Err(rejection))
		}
		return slices.Repeat([]command.Result{{Err: rejection}}, len(items)), nil
	}

	half := len(items) / 2
	first, err := r.propose(ctx, items[:half]...)
	if err != nil {
		return nil, err
	}
	second, err := r.propose(ctx, items[half:]...)
	if err != nil {
		return nil, err
	}
	return slices.Concat(first, second), nil
}

// Watch returns a function that waits for an event of one of the given types, counting from the call to
// Watch. Call Watch before reading the state, so that no change is missed. The function also returns when
// the timeout has passed, when ctx is done, or if events were trimmed from the feed.
func Watch(ctx context.Context, f *feed.Feed, types ...job.EventType) func(timeout time.Duration) {
	sub := f.SubscribeTypes(f.LastEvent(), types...)
	return func(timeout time.Duration) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		_, _ = sub.Next(ctx)
	}
}
