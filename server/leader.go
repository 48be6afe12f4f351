package server

import (
	"context"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/batches"
	"github.com/orrery-io/orrery/scheduler/detector"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/scheduler/operations"
	"github.com/orrery-io/orrery/scheduler/pauses"
	"github.com/orrery-io/orrery/scheduler/retention"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/scheduler/schedules"
	"github.com/orrery-io/orrery/server/internal/notify"
)

// leaderServices returns the services that this node runs while it is the leader. Add new services
// here.
func (s *Server) leaderServices(workflows *runs.Service) []leader.Service {
	s.retention = retention.New(retention.Config{
		Machine:            s.stateMachine,
		Propose:            s.proposeBackground,
		SchedulerFeedIndex: s.scheduler.FeedIndex,
		EventWaitIndex:     workflows.EventWaitIndex,
		Log:                s.cfg.Log,
		Registerer:         s.metricsRegistry,
	})

	ticks := schedules.New(schedules.Config{
		Machine:         s.stateMachine,
		Admitter:        s.admitter,
		Propose:         s.proposeBackground,
		Log:             s.cfg.Log,
		Registerer:      s.metricsRegistry,
		Tracer:          s.tracer,
		MaxMetricLabels: s.cfg.MetricsLabelLimit,
		NewRunSpec: func(ctx context.Context, namespace, workflow string, input job.JSON) (*model.RunSpec, error) {
			const latestVersion = 0
			return workflows.Definitions.NewRunSpec(ctx, namespace, workflow, latestVersion, input)
		},
	})
	batchService := batches.New(batches.Config{
		Machine:    s.stateMachine,
		Propose:    s.proposeBackground,
		DiskFull:   s.diskFullFunc(),
		Log:        s.cfg.Log,
		Registerer: s.metricsRegistry,
	})
	pauseService := pauses.New(pauses.Config{Machine: s.stateMachine, Propose: s.proposeBackground, Log: s.cfg.Log})
	detectorService := detector.New(detector.Config{
		Machine: s.stateMachine,
		Propose: s.proposeBackground,
		Log:     s.cfg.Log,
	})
	alertService := s.newAlertService()
	operationService := operations.New(operations.Config{
		Machine:    s.stateMachine,
		Admitter:   s.admitter,
		Propose:    s.proposeBackground,
		DiskLow:    s.diskLow,
		Log:        s.cfg.Log,
		Registerer: s.metricsRegistry,
	})

	return []leader.Service{
		{Name: "scheduler", Lead: s.scheduler.Lead},
		leader.AfterResume(s.stateMachine, leader.Service{Name: "ticks", Lead: ticks.Lead}),
		{Name: "batches", Lead: batchService.Lead},
		leader.AfterResume(s.stateMachine, leader.Service{Name: "pauses", Lead: pauseService.Lead}),
		{Name: "retention", Lead: s.retention.Lead},
		leader.AfterResume(s.stateMachine, leader.Service{Name: "runs", Lead: workflows.Lead}),
		{Name: "detector", Lead: detectorService.Lead},
		s.afterResumeIfRebuilt(leader.Service{Name: "alerts", Lead: alertService.Lead}),
		{Name: "operations", Lead: operationService.Lead},
	}
}

// afterResumeIfRebuilt holds back a service while a cluster that was rebuilt from another one is paused.
// The original cluster may still be running. If the copy ran the alert service, it could resolve the
// original's incidents, or hide the original's outage from a monitor.
func (s *Server) afterResumeIfRebuilt(service leader.Service) leader.Service {
	return leader.Service{
		Name: service.Name,
		Lead: func(ctx context.Context, term uint64) error {
			wasRebuilt := len(s.stateMachine.Settings().FormerClusterIDs) > 0
			if !wasRebuilt {
				return service.Lead(ctx, term)
			}
			return leader.AfterResume(s.stateMachine, service).Lead(ctx, term)
		},
	}
}

// runLeaderTerm runs the leader's services for one term. A failing service does not stop the node.
// Instead, the node tries to transfer leadership. If the node is still the leader afterward, it
// restarts all the services.
func (s *Server) runLeaderTerm(ctx context.Context, term uint64) error {
	if err := s.dataDir.SetClusterID(s.stateMachine.ClusterID()); err != nil {
		return err
	}

	for {
		err := s.runLeaderServices(ctx, term)
		if err == nil || ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}

		s.log.ErrorContext(ctx, "a leader service failed; restarting all leader services", obs.Term(term), obs.Err(err))
		if s.peerNetwork != nil {
			// The failure may be specific to this node, so try to let another node lead.
			if _, err := s.raftNode.TransferLeadership(ctx, ""); err != nil && ctx.Err() == nil {
				s.log.WarnContext(ctx, "could not transfer leadership", obs.Term(term), obs.Err(err))
			}
		}
		if !ctxutil.Sleep(ctx, serviceRestartDelay) {
			return nil
		}
	}
}

// serviceRestartDelay is the delay before the leader's services restart after a failure.
const serviceRestartDelay = time.Second

// runLeaderServices runs the leader's services until the term is over or one of them fails.
func (s *Server) runLeaderServices(ctx context.Context, term uint64) error {
	services := append(s.tracingServices(), s.leaderServiceList...)
	endTerm := s.agentRelay.BeginTerm(term)
	defer endTerm()

	s.readyOnce.Do(func() { close(s.ready) })
	if !s.cfg.ReadOnlyAt.IsZero() { // a read-only node must not change its data, so it runs no services
		<-ctx.Done()
		return nil
	}
	return leader.Run(ctx, term, services)
}

// propose calls ProposeInTerm on the Raft node. The leader's services cannot be given the Raft node's
// method directly, because they are created before the Raft node.
func (s *Server) propose(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	return s.raftNode.ProposeInTerm(ctx, items...)
}

// proposeBackground is like the propose method, but uses background priority. Every leader service
// except the scheduler proposes with background priority, so that job dispatches and job results
// from the scheduler do not wait behind bulk work.
func (s *Server) proposeBackground(ctx context.Context, items ...command.Item) ([]command.Result, error) {
	return s.raftNode.ProposeBackground(ctx, items...)
}

// confirmLeadership returns nil if this node was still the leader of term at some point after the
// call started.
func (s *Server) confirmLeadership(ctx context.Context, term uint64) error {
	return s.raftNode.ConfirmLeadership(ctx, term)
}

// newRunService creates the service that executes workflow runs. The service calls agents through
// s.httpAPI, which does not exist yet when this function runs. The service's callbacks are
// therefore closures that read s.httpAPI only when they are called.
func (s *Server) newRunService() (*runs.Service, error) {
	sender, err := notify.NewSender(s.network(), s.cfg.NotifyAllow)
	if err != nil {
		return nil, fmt.Errorf("%w: notify-allow: %w", ErrConfig, err)
	}
	s.notifySender = sender

	return runs.New(withRunsMemoryLimits(s.memoryBudget, runs.Config{
		Machine:     s.stateMachine,
		Propose:     s.proposeBackground,
		Log:         s.cfg.Log,
		Registerer:  s.metricsRegistry,
		Definitions: s.workflowDefinitionCache,
		Admitter:    s.admitter,
		Tracer:      s.tracer,
		DiskLevel:   func() disk.SpaceLevel { return s.raftNode.DiskLevel() },
		SelectAgents: func(namespace, selector string) (ids, undecided []string) {
			return s.httpAPI.MatchingAgentIDs(namespace, selector)
		},
		CallAgent: func(ctx context.Context, namespace string, c *workflow.Call) (job.JSON, *job.RunError) {
			return s.httpAPI.ExecuteCallStep(ctx, namespace, c)
		},
		ActiveJobsOn:      s.scheduler.ActiveJobsOn,
		SendNotification:  sender.Send,
		SecretKeys:        s.secrets.Keys,
		MaxNotifyRequests: s.socketLimits.MaxNotifyRequests,
	})), nil
}

// prepareEntryFunc returns the hook that runs before each log entry is encoded. The hook first adds
// the next transitions of workflow runs to the entry, and then assigns agents to the jobs that are
// ready.
func (s *Server) prepareEntryFunc(workflows *runs.Service) func([]command.Item) func([]command.Result, error) {
	return func(items []command.Item) func([]command.Result, error) {
		runsDone := workflows.PrepareEntry(items)
		schedulerDone := s.scheduler.PrepareEntry(items)
		return func(results []command.Result, err error) {
			schedulerDone(results, err)
			runsDone(results, err)
		}
	}
}
