package featuretest_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

func TestRenamedStepRunsOnlyOnRequest(t *testing.T) {
	t.Parallel()
	for name, wait := range map[string]func(context.Context) error{
		"sleep": func(ctx context.Context) error { return agent.Sleep(ctx, "packing", time.Hour) },
		"race": func(ctx context.Context) error {
			_, err := agent.Race(ctx, "packing", agent.Branches{"ok": agent.Signal("packed", new(any)), "late": agent.Timer(time.Hour)})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var isRenamed atomic.Bool
			var charges atomic.Int64
			runOperatorTest(t, func(ctx context.Context) error {
				step := map[bool]string{false: "charge", true: "payment"}[isRenamed.Load()]
				_, _ = agent.Step(ctx, step, func(context.Context) (int64, error) { return charges.Add(1), nil })
				return wait(ctx)
			}, func(t *testing.T, r recoveryTest) {
				ctx := t.Context()
				wantDiverged := func() {
					t.Helper()
					succeeds(r.Wait(ctx, recoveryRoot))(t)
					j := succeeds(r.Jobs.Get(ctx, recoveryChild))(t)
					if j.State != job.Failed || j.Error.Kind != job.DivergedKind || charges.Load() != 1 {
						t.Fatalf("the job is %s with the error %+v, after %d charges", j.State, j.Error, charges.Load())
					}
					wantParts(t, j.Error.Message, `"packing"`, `"payment"`, "restore the code", "job retry 2 --use-recorded")
				}

				isRenamed.Store(true)
				succeeds(r.Jobs.Promote(ctx, recoveryChild))(t)
				wantDiverged()
				succeeds(r.Jobs.Retry(ctx, recoveryRoot))(t)
				wantDiverged()

				succeeds(r.Jobs.RetryWith(ctx, recoveryChild, api.JobRetryRequest{UseRecorded: true}))(t)
				if j := succeeds(r.Wait(ctx, recoveryRoot))(t); j.State != job.Completed || charges.Load() != 2 {
					t.Errorf("the root is %s after %d charges, want completed after 2", j.State, charges.Load())
				}
			})
		})
	}
}

func TestRenamedStepIsNoticedAfterItsWaitHasEnded(t *testing.T) {
	t.Parallel()
	for _, isCancelled := range []bool{false, true} {
		t.Run(map[bool]string{false: "parallel", true: "cancelled"}[isCancelled], func(t *testing.T) {
			t.Parallel()
			var isRenamed atomic.Bool
			var charges atomic.Int64
			runOperatorTest(t, func(ctx context.Context) error {
				if err := agent.AllowCleanup(ctx, time.Hour); err != nil {
					return err
				}
				var branch sync.WaitGroup
				defer branch.Wait()
				branch.Go(func() {
					step := map[bool]string{false: "charge", true: "payment"}[isRenamed.Load()]
					_, _ = agent.Step(ctx, step, func(context.Context) (int64, error) { return charges.Add(1), nil })
				})
				if isCancelled {
					branch.Wait()
				}
				return agent.Sleep(ctx, "packing", time.Hour)
			}, func(t *testing.T, r recoveryTest) {
				ctx := t.Context()
				want := func(state job.State, wantCharges int64) *job.Job {
					t.Helper()
					succeeds(r.Wait(ctx, recoveryRoot))(t)
					j := succeeds(r.Jobs.Get(ctx, recoveryChild))(t)
					if j.State != state || charges.Load() != wantCharges {
						t.Fatalf("the job is %s with the error %+v, after %d charges", j.State, j.Error, charges.Load())
					}
					return j
				}

				time.Sleep(time.Minute) // a job with branches is suspended after a delay
				isRenamed.Store(true)
				finalState := job.Completed
				if isCancelled {
					finalState = job.Cancelled
					succeeds(r.Jobs.Cancel(ctx, recoveryChild, ""))(t)
				} else {
					succeeds(r.Jobs.Promote(ctx, recoveryChild))(t)
				}
				wantParts(t, want(job.Failed, 1).Error.Message, `after "charge"`, `"payment"`)
				succeeds(r.Jobs.Retry(ctx, recoveryRoot))(t)
				wantParts(t, want(job.Failed, 1).Error.Message, `after "charge"`, `"payment"`)

				succeeds(r.Jobs.RetryWith(ctx, recoveryChild, api.JobRetryRequest{UseRecorded: true}))(t)
				want(finalState, 2)
			})
		})
	}
}

func TestBranchThatFailsBeforeItsWaitIsRetried(t *testing.T) {
	t.Parallel()
	var failuresLeft, shipments atomic.Int64
	pause := testenv.NormalOrLong(2*time.Minute, time.Hour) // long enough to suspend the job
	runOperatorTest(t, func(ctx context.Context) error {
		other := make(chan error, 1)
		go func() {
			if failuresLeft.Add(-1) >= 0 {
				other <- errors.New("the database is down")
				return
			}
			other <- agent.Sleep(ctx, "long", 2*pause)
		}()
		err := agent.Sleep(ctx, "short", pause)
		if err == nil {
			_, err = agent.Step(ctx, "ship", func(context.Context) (int64, error) { return shipments.Add(1), nil })
		}
		return errors.Join(err, <-other)
	}, func(t *testing.T, r recoveryTest) {
		failuresLeft.Store(2)
		time.Sleep(3 * pause)
		if j := succeeds(r.Jobs.Get(t.Context(), recoveryChild))(t); j.State != job.Completed || shipments.Load() != 1 {
			t.Errorf("the job is %s with the error %+v, after %d shipments", j.State, j.Error, shipments.Load())
		}
	})
}
