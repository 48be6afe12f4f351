package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/blocking"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// newRunService makes the service that has runs of workflows go on. What it asks of agents goes the way of those
// who use the API, which is made later.
func (s *Server) newRunService() (*runs.Service, error) {
	send, err := notifier(s.cfg.NotifyAllow, s.sockets.notify)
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
		Notify: send,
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

// webhookSecrets returns a function that calls webhookSecret with a timeout, so that requests do
// not pile up on a hung file system.
func (s *Server) webhookSecrets() func(name string) ([]byte, error) {
	guard := blocking.NewGuard(rereadTimeout)
	return func(name string) ([]byte, error) {
		read := func() ([]byte, error) { return s.webhookSecret(name) }
		return blocking.Reread(context.Background(), guard, read, s.cfg.WebhookSecrets)
	}
}

// webhookSecret reads the signing secret with the given name.
func (s *Server) webhookSecret(name string) ([]byte, error) {
	if s.cfg.WebhookSecrets == "" {
		return nil, errors.New("there is no file with secrets of webhooks")
	}
	text, err := os.ReadFile(s.cfg.WebhookSecrets)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if key, secret, ok := strings.Cut(strings.TrimSpace(line), "="); ok && key == name && secret != "" {
			return []byte(secret), nil
		}
	}
	return nil, fmt.Errorf("%s has no secret called %s", s.cfg.WebhookSecrets, name)
}
