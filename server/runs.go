package server

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/server/internal/notify"
)

// newRunService makes the service that has runs of workflows go on. What it asks of agents goes the way of those
// who use the API, which is made later.
func (s *Server) newRunService() (*runs.Service, error) {
	sender, err := notify.NewSender(s.cfg.NotifyAllow, s.sockets.Notify)
	if err != nil {
		return nil, fmt.Errorf("%w: notify-allow: %w", ErrConfig, err)
	}
	return runs.New(runsMemory(s.memory, runs.Config{
		Machine: s.machine, Propose: s.proposeBackground, Log: s.cfg.Log, Registerer: s.metrics,
		Definitions: s.definitions,
		Admitter:    s.admitter,
		DiskLevel:   func() disk.Level { return s.node.DiskLevel() },
		Agents:      func(namespace, selector string) []string { return s.api.SelectAgents(namespace, selector) },
		Call: func(ctx context.Context, namespace string, c *workflow.Call) (job.JSON, *job.RunError) {
			return s.api.CallForRun(ctx, namespace, c)
		},
		Notify: sender.Send,
	})), nil
}

// prepareEntryFunc returns what is done to each entry before it is encoded: first runs get their next turns, then the
// jobs that begin get agents.
func (s *Server) prepareEntryFunc(workflows *runs.Service) func([]command.Item) func([]command.Result, error) {
	return func(items []command.Item) func([]command.Result, error) {
		turned, assigned := workflows.Prepare(items), s.sched.Prepare(items)
		return func(results []command.Result, err error) {
			assigned(results, err)
			turned(results, err)
		}
	}
}
