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
	c, unusable := runs.ResolveChannel(h.Machine, x.Namespace, x.Name)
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
	entry.Detail = strings.Join(c.SecretNames(), " ")
	h.RecordAudit(x.Context(), entry)
	n := &workflow.NotifyRequest{
		Timeout: testTimeout,
		Message: &workflow.ChannelMessage{
			ID:      "msg_" + rand.Text(),
			Channel: c,
			Title:   "Test message from Orrery",
			Text:    "The channel " + x.Name + " works.",
			Data:    job.JSON(`{"test":true}`),
		},
	}
	n.Message.Incidents = []workflow.Incident{{Key: n.Message.ID, Summary: n.Message.Title}, {Key: n.Message.ID, Resolved: true}}
	var result api.ChannelTest
	var err error
	n.SecretValues, err = h.Keys.Values(h.Machine, c.Namespace, c.SecretNames()...)
	if err != nil {
		result.Error = err.Error()
	} else if _, failed := h.Send(x.Context(), n); failed != nil {
		result.Error = workflow.TruncateError(failed).Message
	} else {
		result.Delivered = true
	}
	return &result, nil
}
