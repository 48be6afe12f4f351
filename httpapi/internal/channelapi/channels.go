package channelapi

import (
	"cmp"
	"context"
	"sync/atomic"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/model/channel"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/wording"
	"github.com/orrery-io/orrery/internal/workflow"
)

// Handler serves the routes for channels. Changing or testing a channel requires the Operate permission
// for the whole namespace, which includes the right to use all of its secrets.
type Handler struct {
	*backend.Backend
	// Keys is nil if the node has no key file.
	Keys *secret.Keyring
	Send func(context.Context, *workflow.NotifyRequest) (job.JSON, *job.RunError)
	// CheckAddress returns an error if messages cannot be delivered to a channel's address. It may be
	// nil.
	CheckAddress func(context.Context, *model.Channel) error

	tests atomic.Int32 // test messages in flight
}

// Resource returns the routes and documentation for a namespace's channels.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "channels",
		Doc: "Define where alerts and notify steps send messages: webhooks, Slack, Microsoft Teams, PagerDuty and email.",
		Routes: []rest.Route{
			{
				Pattern:     "GET /v1/channels",
				OperationID: "listChannels",
				Permission:  access.View,
				Summary:     "List channels",
				Returns:     "The channels.",
				CurlExample: `$ORRERY/v1/channels`,
				Handler:     rest.Out(h.listChannels),
			},
			{
				Pattern:     "PUT /v1/channels/{name}",
				OperationID: "putChannel",
				Permission:  access.Operate,
				Summary:     "Create or replace a channel",
				Description: "The channel's secrets must exist. Pending deliveries use the new definition from their next attempt.",
				Revision:    h.revision,
				Returns:     "The channel.",
				Created:     "The channel was created.",
				CurlExample: `-X PUT $ORRERY/v1/channels/ops --json '{"type":"webhook","url":"http://127.0.0.1:9000/alerts"}'`,
				Handler:     backend.Put(h.Backend, h.getChannel, h.putChannel),
			},
			{
				Pattern:     "GET /v1/channels/{name}",
				OperationID: "getChannel",
				Permission:  access.View,
				Summary:     "Get a channel",
				Cacheable:   true,
				Returns:     "The channel.",
				CurlExample: `$ORRERY/v1/channels/ops`,
				Handler:     rest.Out(h.getChannel),
			},
			{
				Pattern:     "POST /v1/channels/{name}/test",
				OperationID: "testChannel",
				Permission:  access.Operate,
				Summary:     "Send a test message",
				Description: "The node that receives the request sends one message and waits up to 15 seconds for the outcome. It does not retry.",
				NoRequestID: true,
				Returns:     "The outcome, which may be a failure.",
				CurlExample: `-X POST $ORRERY/v1/channels/ops/test`,
				Handler:     rest.Out(h.testChannel),
			},
			{
				Pattern:     "DELETE /v1/channels/{name}",
				OperationID: "deleteChannel",
				Permission:  access.Operate,
				Summary:     "Delete a channel",
				Description: "Later attempts to send to the channel fail. Its secrets are kept. A channel that an alert uses cannot be deleted.",
				Revision:    h.revision,
				Returns:     "The channel was deleted.",
				CurlExample: `-X DELETE $ORRERY/v1/channels/ops`,
				Handler:     rest.Do(h.deleteChannel),
			},
		},
	}
}

func (h *Handler) listChannels(x *rest.Exchange) (*api.ChannelList, error) {
	return &api.ChannelList{Channels: sliceutil.Map(h.Machine.Channels(x.Namespace), (*model.Channel).Public)}, nil
}

func (h *Handler) getChannel(x *rest.Exchange) (*job.Channel, error) {
	c := h.Machine.Channel(x.Key())
	if c == nil {
		return nil, wording.Error(fact.ChannelNotFound.Reject(x.Name))
	}
	x.SetETagRevision(c.Rev)
	return c.Public(), nil
}

func (h *Handler) putChannel(x *rest.Exchange, body rest.Body[job.ChannelSpec]) (*job.Channel, error) {
	var spec model.ChannelSpec
	err := body.Decode(rest.Fields{
		rest.StringField("type", &spec.Type),
		rest.StringField("url", &spec.URL),
		rest.StringField("url_secret", &spec.URLSecret),
		rest.StringField("signing_secret", &spec.SigningSecret),
		rest.StringField("smtp", &spec.SMTP),
		rest.StringField("tls", &spec.TLS),
		rest.StringField("username", &spec.Username),
		rest.StringField("password_secret", &spec.PasswordSecret),
		rest.StringField("routing_key_secret", &spec.RoutingKeySecret),
		rest.StringField("from", &spec.From),
		rest.StringsField("to", &spec.To, job.MaxChannelRecipients),
	})
	if err != nil {
		return nil, err
	}
	if errs := channel.Validate(&spec); len(errs) > 0 {
		return nil, rest.InvalidFields("invalid_value", errs)
	}

	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	rejection := cmp.Or(h.checkSecretsExist(x.Namespace, &spec), h.checkAddress(x, &spec))
	cmd := &command.SetChannel{Name: x.Name, Precondition: x.Precondition, Spec: spec}
	if err := h.Commit(x, cmd, rejection); err != nil {
		return nil, err
	}
	return h.getChannel(x)
}

// checkSecretsExist rejects a channel that names a missing secret. If a client mistakenly sends a
// credential in place of a secret's name, this also keeps the credential out of the log.
func (h *Handler) checkSecretsExist(namespace string, s *model.ChannelSpec) error {
	fields := []struct{ pointer, name string }{
		{"/url_secret", s.URLSecret},
		{"/signing_secret", s.SigningSecret},
		{"/password_secret", s.PasswordSecret},
		{"/routing_key_secret", s.RoutingKeySecret},
	}
	for _, f := range fields {
		if f.name != "" && h.Machine.Secret(model.KeyOf(namespace, f.name)) == nil {
			return rest.InvalidField("invalid_value", f.pointer,
				"names a secret that does not exist; create it with "+job.Mention("secret set").MentionsIn(namespace).Text)
		}
	}
	return nil
}

// checkAddress rejects a channel to which no message could be delivered.
func (h *Handler) checkAddress(x *rest.Exchange, s *model.ChannelSpec) error {
	if h.CheckAddress == nil {
		return nil
	}
	if err := h.CheckAddress(x.Context(), &model.Channel{Namespace: x.Namespace, ChannelSpec: *s}); err != nil {
		return job.Errorf(job.Conflict, "address_not_allowed", "the channel cannot deliver messages: %s", err)
	}
	return nil
}

func (h *Handler) deleteChannel(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteChannel{Name: x.Name, Precondition: x.Precondition}, nil)
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row := h.Machine.Channel(x.Key()); row != nil {
		return row.Rev
	}
	return 0
}
