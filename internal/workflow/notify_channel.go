package workflow

import (
	"crypto/sha256"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"go.yaml.in/yaml/v3"
)

// The limits on a message to a channel. A longer title or text is truncated, and larger data fails the
// step.
const (
	MaxMessageTitleBytes = 250
	MaxMessageTextBytes  = 16 << 10
	// MaxChatTextBytes keeps a message below Slack's 40,000 characters and Teams' 28 KB, even if every
	// character must be escaped.
	MaxChatTextBytes    = 6000
	MaxMessageDataBytes = 128 << 10
)

// ChannelMessage is the message that a notify step sends to a channel.
type ChannelMessage struct {
	// ID is the same for all attempts of the step, so that a receiver can discard duplicates.
	ID          string
	ChannelName string
	// Title and Text are plain text. Only webhooks receive Data.
	Title, Text string
	Data        job.JSON
	// Link is the dashboard URL for an alert's most urgent problem.
	Link string
	// Incidents is what PagerDuty receives. If it is nil, the message opens one incident.
	Incidents []Incident
	// Channel is the destination. The leader looks it up for each attempt.
	Channel *model.Channel
}

// Incident opens, updates or resolves an incident in a paging service.
type Incident struct {
	// Key identifies the incident. If Resolved is set, the remaining fields are unused.
	Key      string
	Resolved bool
	// Severity is that of a health condition, or empty.
	Severity               string
	Summary, Details, Link string
}

// messageTemplate holds the fields of a notify step that sends to a channel.
type messageTemplate struct{ channel, title, text, data *template }

func (p *parser) readMessage(n *yaml.Node, site exprContext, path string) *messageTemplate {
	t := new(messageTemplate)
	fields := map[string]**template{"channel": &t.channel, "title": &t.title, "text": &t.text, "data": &t.data}
	known := []string{"channel", "title", "text", "data"}
	p.forEachField(n, path, "notify with a channel", known, func(name string, v *yaml.Node, path string) {
		if field := fields[name]; field != nil {
			*field = p.readTemplate(v, site, path)
		}
		if problem := job.ValidateChannelName(v.Value); name == "channel" && problem != "" && !hasExpression(v) {
			p.errorf(v, path, "the name of a channel %s", problem)
		}
	})

	if t.channel == nil || t.title == nil {
		p.errorf(n, path, `a message to a channel requires the fields "channel" and "title"`)
	}
	return t
}

func (t *messageTemplate) render(sc *evalScope) (message *ChannelMessage, evalErr *evalError) {
	// The creation time distinguishes the runs of different clusters.
	digest := sha256.Sum256(fmt.Appendf(nil, "%d %d %d %s", sc.run.ID, sc.run.CreatedAt, sc.loopIndex, sc.step.id))
	message = &ChannelMessage{ID: fmt.Sprintf("msg_%x", digest[:16])}

	message.ChannelName, evalErr = t.channel.renderName(sc, "the channel")
	if evalErr != nil {
		return nil, evalErr
	}
	if problem := job.ValidateChannelName(message.ChannelName); problem != "" {
		return nil, evalErrorf("the name of a channel %s", problem)
	}

	message.Title, evalErr = t.title.renderText(sc)
	if evalErr != nil {
		return nil, evalErr
	}
	message.Text, evalErr = t.text.renderText(sc)
	if evalErr != nil {
		return nil, evalErr
	}
	message.Data, evalErr = t.data.render(sc)
	if evalErr != nil {
		return nil, evalErr
	}
	if len(message.Data) > MaxMessageDataBytes {
		return nil, evalErrorf("the message's data has %d bytes, but the limit is %d KiB", len(message.Data), MaxMessageDataBytes>>10)
	}

	message.Title = textutil.Truncate(message.Title, MaxMessageTitleBytes)
	message.Text = textutil.Truncate(message.Text, MaxMessageTextBytes)
	return message, nil
}
