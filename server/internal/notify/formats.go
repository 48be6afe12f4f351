package notify

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/workflow"
)

// maxTeamsLines limits the elements of a card. The last element holds all remaining lines.
const maxTeamsLines = 50

const linkLabel = "Open in Orrery"

type object = map[string]any

// singleLine replaces each run of white space and control characters with one space.
func singleLine(s string) string {
	return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), " ")
}

func webhookMessage(msg *workflow.ChannelMessage, now time.Time) object {
	data := json.RawMessage(msg.Data)
	if len(data) == 0 {
		data = json.RawMessage("{}")
	}
	return object{
		"type":      "orrery.notification",
		"timestamp": now.UTC().Format(time.RFC3339),
		"namespace": model.NamespaceName(msg.Channel.Namespace),
		"channel":   msg.Channel.Name,
		"title":     msg.Title,
		"text":      msg.Text,
		"data":      data,
	}
}

// webhookHeaders returns the headers that https://www.standardwebhooks.com specifies.
func webhookHeaders(msg *workflow.ChannelMessage, now time.Time, body []byte, base64Key string) (job.Labels, error) {
	headers := map[string]string{"webhook-id": msg.ID, "webhook-timestamp": strconv.FormatInt(now.Unix(), 10)}
	if name := msg.Channel.SigningSecret; name != "" {
		key, ok := webhook.ParseKey(base64Key)
		if !ok {
			return nil, &sendError{
				kind: secret.ErrorKind,
				message: fmt.Sprintf(
					"secret %s must hold a base64 key of at least %d bytes; create one with `orrery channel set --generate-signing-key`",
					name, webhook.MinKeyBytes),
			}
		}
		headers["webhook-signature"] = webhook.Sign(msg.ID, headers["webhook-timestamp"], body, key)
	}
	return job.LabelsOf(headers), nil
}

var (
	// Slack's mentions and labeled links need angle brackets. Compatible services, such as Mattermost,
	// also recognize Markdown links and bare mentions, which a zero-width space disables.
	slackEscaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", "](", "]\u200b(")
	bareMention  = regexp.MustCompile(`(?i)@(all|channel|everyone|here)`)
)

// chatText returns the text for a chat service. It replaces invalid bytes, each of which takes six in JSON.
func chatText(msg *workflow.ChannelMessage) string {
	return textutil.Truncate(strings.ToValidUTF8(msg.Text, "?"), workflow.MaxChatTextBytes)
}

func escapeSlack(text string) string {
	return bareMention.ReplaceAllString(slackEscaper.Replace(text), "@\u200b$1")
}

// slackMessage uses no blocks, because most Slack-compatible services ignore them.
func slackMessage(msg *workflow.ChannelMessage) object {
	// Escaping makes the text longer, so truncate it again.
	body := textutil.Truncate(escapeSlack(chatText(msg)), workflow.MaxChatTextBytes)
	text := "*" + escapeSlack(singleLine(msg.Title)) + "*\n" + body
	return object{"text": strings.TrimSpace(text), "unfurl_links": false, "unfurl_media": false}
}

// teamsMessage returns an Adaptive Card. It uses TextRun elements, which never interpret Markdown.
func teamsMessage(msg *workflow.ChannelMessage) object {
	title := object{"type": "TextRun", "text": singleLine(msg.Title), "weight": "Bolder", "size": "Medium"}
	body := []object{{"type": "RichTextBlock", "inlines": []object{title}}}
	for _, line := range strings.SplitN(chatText(msg), "\n", maxTeamsLines) {
		line = singleLine(line)
		if line != "" {
			run := object{"type": "TextRun", "text": line}
			body = append(body, object{"type": "RichTextBlock", "spacing": "Small", "inlines": []object{run}})
		}
	}

	card := object{
		"$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
		"type":    "AdaptiveCard",
		"version": "1.2",
		"body":    body,
		"msteams": object{"width": "Full"},
	}
	if msg.Link != "" {
		card["actions"] = []object{{"type": "Action.OpenUrl", "title": linkLabel, "url": msg.Link}}
	}

	attachment := object{"contentType": "application/vnd.microsoft.card.adaptive", "contentUrl": nil, "content": card}
	return object{"type": "message", "attachments": []object{attachment}}
}
