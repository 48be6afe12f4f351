package notify

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

// These values come from PagerDuty's Events API v2.
const (
	pagerDutyURL    = "https://events.pagerduty.com/v2/enqueue"
	routingKeyBytes = 32
	maxSummaryBytes = 1024
)

// sendToPagerDuty sends one event for each incident, except those in accepted. Its error lists the events
// that have been sent, because a message can have more events than PagerDuty takes in a minute.
func (s *Sender) sendToPagerDuty(ctx context.Context, msg *workflow.ChannelMessage, secrets map[string]string, accepted []string) error {
	key, err := routingKey(msg.Channel, secrets)
	if err != nil {
		return err
	}

	incidents := msg.Incidents
	if incidents == nil {
		incidents = []workflow.Incident{{Key: msg.ID, Summary: msg.Title, Details: msg.Text}}
	}

	request := &workflow.NotifyRequest{
		Method:       http.MethodPost,
		URL:          cmp.Or(msg.Channel.URL, pagerDutyURL),
		SecretValues: map[string]string{key: key},
	}
	sent := slices.Clone(accepted)
	for _, incident := range incidents {
		event := fmt.Sprint(incident.Key, " ", incident.Resolved)
		if slices.Contains(accepted, event) {
			continue
		}

		request.Body, err = encodeJSON(pagerDutyEvent(key, msg.Channel.Namespace, incident))
		if err != nil {
			return err
		}
		if err := s.sendWithoutRevealingURL(ctx, request); err != nil {
			failure := maskError(err, nil)
			failure.accepted = sent
			return failure
		}
		sent = append(sent, event)
	}
	return nil
}

func routingKey(c *model.Channel, secrets map[string]string) (string, error) {
	key := strings.TrimSpace(secrets[c.RoutingKeySecret])
	if len(key) != routingKeyBytes {
		return "", &sendError{
			kind: secret.ErrorKind,
			message: fmt.Sprintf(
				"secret %s must hold the %d-character key of an Events API v2 integration", c.RoutingKeySecret, routingKeyBytes),
		}
	}
	return key, nil
}

func pagerDutyEvent(key, namespace string, incident workflow.Incident) object {
	event := object{"routing_key": key, "dedup_key": incident.Key, "event_action": "resolve"}
	if incident.Resolved {
		return event
	}

	summary := cmp.Or(singleLine(incident.Summary), "Message from Orrery")
	event["event_action"] = "trigger"
	event["payload"] = object{
		"summary":        textutil.Truncate(summary, maxSummaryBytes-len("…")),
		"source":         "orrery/" + model.NamespaceName(namespace),
		"severity":       cmp.Or(incident.Severity, "error"),
		"custom_details": object{"details": textutil.Truncate(incident.Details, workflow.MaxMessageTextBytes)},
	}
	if incident.Link != "" {
		event["links"] = []object{{"href": incident.Link, "text": linkLabel}}
	}
	return event
}
