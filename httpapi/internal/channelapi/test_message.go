package channelapi

import (
	"crypto/rand"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/runs"
)

const (
	testTimeout = 15 * job.Second
	// maxTests limits the test messages that a node has in flight.
	maxTests = 8
)

func (h *Handler) testChannel(x *rest.Exchange) (*api.ChannelTest, error) {
	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	channel, unusable := runs.ResolveChannel(h.Machine, x.Namespace, x.Name)
	if unusable != nil {
		return nil, unusable
	}

	defer h.tests.Add(-1)
	if h.tests.Add(1) > maxTests {
		return nil, job.Errorf(job.Overloaded, "overloaded", "too many test messages are in flight; try again in a few seconds")
	}

	entry := x.NewAuditEntry()
	entry.Category = job.AuditExecution
	entry.Result = job.AuditStarted
	entry.Detail = strings.Join(channel.SecretNames(), " ")
	h.RecordAudit(x.Context(), entry)

	req := &workflow.NotifyRequest{
		Timeout: testTimeout,
		Message: &workflow.ChannelMessage{
			ID:      "msg_" + rand.Text(),
			Channel: channel,
			Title:   "Test message from Orrery",
			Text:    "The channel " + x.Name + " works.",
			Data:    job.JSON(`{"test":true}`),
		},
	}
	req.Message.Incidents = []workflow.Incident{
		{Key: req.Message.ID, Summary: req.Message.Title},
		{Key: req.Message.ID, Resolved: true},
	}

	var err error
	req.SecretValues, err = h.Keys.Values(h.Machine, channel.Namespace, channel.SecretNames()...)
	if err != nil {
		return &api.ChannelTest{Error: err.Error()}, nil //nolint:nilerr // the failure is the test's outcome
	}
	if _, failed := h.Send(x.Context(), req); failed != nil {
		return &api.ChannelTest{Error: workflow.TruncateError(failed).Message}, nil
	}
	return &api.ChannelTest{Delivered: true}, nil
}
