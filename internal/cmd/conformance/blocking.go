package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// blockingJobType is the type of a job whose handler ignores cancellation. The handler keeps
// appending to an activity file, which shows whether it is running, whatever the agent reports.
const blockingJobType = "conformance.block"

func (r *caseRun) activityFile(jobID string) string {
	return filepath.Join(r.jobReleaseFileDir, jobID+".activity")
}

// watchActivity returns a condition that becomes true when the job's handler next writes to its
// activity file.
func (r *caseRun) watchActivity(jobID string) func() (bool, error) {
	size := func() int64 {
		info, err := os.Stat(r.activityFile(jobID))
		if err != nil {
			return 0 // the handler has not started
		}
		return info.Size()
	}
	before := size()
	return func() (bool, error) { return size() > before, nil }
}

func expectHandlerRunning(ctx context.Context, r *caseRun, args []string) error {
	expected := "the handler of job " + args[0] + " to append to its activity file"
	return r.awaitOrViolation(ctx, r.stepTimeout, expected, r.watchActivity(args[0]))
}

func expectHandlerStopped(ctx context.Context, r *caseRun, args []string) error {
	running, err := r.processEvents(ctx, time.Second, r.watchActivity(args[0]))
	if running && err == nil {
		return newViolation("the handler of job "+args[0]+" to have stopped", "a new write to its activity file")
	}
	return err
}

// expectAssignedWhileRunning watches a job for a given time. If the agent sends the job's result or
// stops listing the job, the handler must have stopped.
func expectAssignedWhileRunning(ctx context.Context, r *caseRun, args []string) error {
	duration, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}

	isJob := func(attempt wire.AssignedAttempt) bool { return fmt.Sprint(int64(attempt.Job)) == args[0] }
	endsAttempt := func(m *agentMessage) bool {
		if heartbeat := m.decoded.Heartbeat; heartbeat != nil {
			return !slices.ContainsFunc(heartbeat.AssignedAttempts, isJob)
		}
		return m.decoded.Result != nil && isJob(wire.AssignedAttempt{Job: m.decoded.Result.Job})
	}

	ended, err := r.processEvents(ctx, duration, func() (bool, error) {
		return slices.ContainsFunc(r.unmatchedMessages, endsAttempt), nil
	})
	if !ended || err != nil {
		return err
	}
	return expectHandlerStopped(ctx, r, args)
}

// expectNoOverlap waits for the result or the rejection of one job. After a result, the handler of another
// job must have stopped.
func expectNoOverlap(ctx context.Context, r *caseRun, args []string) error {
	received := func(kind string) bool {
		return slices.ContainsFunc(r.unmatchedMessages, func(m *agentMessage) bool {
			return m.kind == kind && fmt.Sprint(m.jsonFields["job"]) == args[0]
		})
	}

	err := r.awaitOrViolation(ctx, r.stepTimeout, "a result or a reject for job "+args[0], func() (bool, error) {
		return received("result") || received("reject"), nil
	})
	if err != nil || received("reject") {
		return err
	}
	return expectHandlerStopped(ctx, r, args[1:])
}

// killProcess sends SIGKILL to the agent's main process, but not to its child processes.
func killProcess(_ context.Context, r *caseRun, _ []string) error {
	r.exitAllowed = true
	return r.agentProcess.signal(syscall.SIGKILL)
}
