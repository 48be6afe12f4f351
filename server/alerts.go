package server

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/alerts"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// alertSendTimeout limits one attempt to deliver the message of an alert.
const alertSendTimeout = 20 * job.Second

func (s *Server) newAlertService() *alerts.Service {
	return alerts.New(alerts.Config{
		Machine:    s.stateMachine,
		Propose:    s.proposeBackground,
		Send:       s.sendAlertMessage,
		Log:        s.cfg.Log,
		Registerer: s.metricsRegistry,

		// The health checker does not exist yet, so only closures may refer to it.
		CheckHealth:  func(ctx context.Context) api.HealthReport { return s.healthChecker.Check(ctx) },
		BaseURL:      func() string { return s.advertisedURL },
		NodeStatuses: func() map[string]*health.NodeStatus { return s.healthChecker.NodeStatuses() },
	})
}

// sendAlertMessage sends a message in the same way as a notify step.
func (s *Server) sendAlertMessage(ctx context.Context, alert *model.Alert, message *alerts.Message) error {
	channel, unusable := runs.ResolveChannel(s.stateMachine, alert.Namespace, alert.Channel)
	if unusable != nil {
		return unusable
	}
	secrets, err := s.secrets.Keys.Values(s.stateMachine, channel.Namespace, channel.SecretNames()...)
	if err != nil {
		return err
	}

	// Check only now, so that a concurrent change of the destination cannot escape the check.
	if denied := access.CheckAlert(s.stateMachine, alert); denied != nil {
		return denied
	}
	hasClusterProblem := slices.ContainsFunc(message.Data.Problems, func(p *job.AlertProblem) bool { return p.Namespace == "" })
	if hasClusterProblem {
		if denied := access.CheckAlertForCluster(s.stateMachine, alert); denied != nil {
			return denied
		}
	}

	data, err := json.Marshal(&message.Data)
	if err != nil {
		return err
	}
	text := message.Text
	if channel.Type == job.ChannelSlack || channel.Type == job.ChannelTeams {
		text = message.ChatText
	}

	return s.notifySender.SendMessage(ctx, &workflow.NotifyRequest{
		Timeout:      alertSendTimeout,
		SecretValues: secrets,
		Message: &workflow.ChannelMessage{
			ID:        message.ID,
			Channel:   channel,
			Title:     message.Title,
			Text:      text,
			Data:      data,
			Link:      message.Link,
			Incidents: message.Incidents,
		},
	}, message.Accepted)
}

// checkChannel returns an error if this node's keys or flags prevent every delivery to a channel.
func (s *Server) checkChannel(c *model.Channel) error {
	secrets, err := s.secrets.Keys.Values(s.stateMachine, c.Namespace, c.SecretNames()...)
	if err != nil {
		return err
	}
	return s.notifySender.CheckChannel(c, secrets)
}

// checkChannelAddress returns an error if this node's flags forbid a channel's address.
func (s *Server) checkChannelAddress(ctx context.Context, c *model.Channel) error {
	// A secret that this node cannot read leaves the address unknown. The health check reports that.
	secrets, _ := s.secrets.Keys.Values(s.stateMachine, c.Namespace, c.SecretNames()...)
	return s.notifySender.CheckAddress(ctx, c, secrets)
}
