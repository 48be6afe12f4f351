package channelapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/channel"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/secret"
	"github.com/orrery-io/orrery/internal/workflow"
)

const maxBodyBytes = 64 << 10

// Handler serves the routes for channels. Changing or testing a channel requires the Operate permission
// for the whole namespace, which includes the right to use all of its secrets.
type Handler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
	// Keys is nil if the node has no key file.
	Keys *secret.Keyring
	Send func(context.Context, *workflow.NotifyRequest) (job.JSON, *job.RunError)

	tests testLimiter
}

// Resource returns the routes and documentation for a namespace's channels.
func (h *Handler) Resource() rest.Resource {
	notFound := []int{http.StatusNotFound}
	return rest.Resource{
		Tag: "channels",
		Doc: "Define where alerts and notify steps send messages: webhooks, Slack, Microsoft Teams and email.",
		Routes: []rest.Route{
			{
				Method: http.MethodGet, Path: "/v1/channels", OperationID: "listChannels", Tag: "channels", Permission: access.View,
				Summary:          "List channels",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The channels.", JSONBodyType: reflect.TypeFor[api.ChannelList]()}},
				CurlExample:      `$ORRERY/v1/channels`,
				Handle:           h.listChannels,
			},
			{
				Method: http.MethodPut, Path: "/v1/channels/{name}", OperationID: "putChannel", Tag: "channels", Permission: access.Operate,
				Summary:          "Create or replace a channel",
				Description:      "The channel's secrets must exist. Pending deliveries use the new definition from their next attempt.",
				Params:           []rest.Param{rest.RequestIDParam()},
				RequestBodyType:  reflect.TypeFor[job.ChannelSpec](),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The channel was stored."}}, ErrorStatuses: []int{http.StatusConflict},
				CurlExample: `-X PUT $ORRERY/v1/channels/ops --json '{"type":"webhook","url":"http://127.0.0.1:9000/alerts"}'`,
				Handle:      rest.WithPathParam(pathChannel, h.putChannel),
			},
			{
				Method: http.MethodGet, Path: "/v1/channels/{name}", OperationID: "getChannel", Tag: "channels", Permission: access.View,
				Summary:          "Get a channel",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The channel.", JSONBodyType: reflect.TypeFor[job.Channel]()}}, ErrorStatuses: notFound,
				CurlExample: `$ORRERY/v1/channels/ops`,
				Handle:      rest.WithPathParam(pathChannel, h.getChannel),
			},
			{
				Method: http.MethodPost, Path: "/v1/channels/{name}/test", OperationID: "testChannel", Tag: "channels", Permission: access.Operate,
				Summary:          "Send a test message",
				Description:      "The node that receives the request sends one message and waits up to 15 seconds for the outcome. It does not retry.",
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The outcome, which may be a failure.", JSONBodyType: reflect.TypeFor[api.ChannelTest]()}},
				ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict, http.StatusTooManyRequests},
				CurlExample:      `-X POST $ORRERY/v1/channels/ops/test`,
				Handle:           rest.WithPathParam(pathChannel, h.testChannel),
			},
			{
				Method: http.MethodDelete, Path: "/v1/channels/{name}", OperationID: "deleteChannel", Tag: "channels", Permission: access.Operate,
				Summary:          "Delete a channel",
				Description:      "Later attempts to send to the channel fail. Its secrets are kept. A channel that an alert uses cannot be deleted.",
				Params:           []rest.Param{rest.RequestIDParam()},
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The channel was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusConflict},
				CurlExample: `-X DELETE $ORRERY/v1/channels/ops`,
				Handle:      rest.WithPathParam(pathChannel, h.deleteChannel),
			},
		},
	}
}

func pathChannel(r *http.Request) (string, error) {
	name := r.PathValue("name")
	if problem := job.ValidateChannelName(name); problem != "" {
		return "", rest.BadRequest("invalid_name", "a channel's name %s", problem)
	}
	return name, nil
}

func (h *Handler) listChannels(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	rows := model.ToPublicSlice(h.Machine.Channels(response.Namespace))
	return response.WriteJSON(http.StatusOK, &api.ChannelList{Channels: append([]*job.Channel{}, rows...)})
}

func (h *Handler) getChannel(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	c := h.Machine.Channel(response.NamespacedKey(name))
	if c == nil {
		return model.ErrNoChannel(name)
	}
	return response.WriteJSON(http.StatusOK, c.Public())
}

func (h *Handler) putChannel(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	var s model.ChannelSpec
	err := response.DecodeBody(r, maxBodyBytes, false, rest.Fields{
		rest.StringField("type", &s.Type), rest.StringField("url", &s.URL), rest.StringField("url_secret", &s.URLSecret),
		rest.StringField("signing_secret", &s.SigningSecret), rest.StringField("smtp", &s.SMTP), rest.StringField("tls", &s.TLS),
		rest.StringField("username", &s.Username), rest.StringField("password_secret", &s.PasswordSecret),
		rest.StringField("from", &s.From), rest.StringsField("to", &s.To, job.MaxChannelRecipients),
	})
	if err != nil {
		return err
	}
	if errs := channel.Validate(&s); len(errs) > 0 {
		return rest.InvalidFields("invalid_value", errs)
	}
	if err := h.Backend.CatchUpWithLeader(r.Context()); err != nil {
		return err
	}
	if _, err := h.Backend.ProposeChecked(response, r, 0, &command.SetChannel{Name: name, Spec: s}, h.checkSecretsExist(response.Namespace, &s)); err != nil {
		return err
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}

// checkSecretsExist also keeps a credential out of the log if a client sends it in place of a name.
func (h *Handler) checkSecretsExist(namespace string, s *model.ChannelSpec) error {
	for _, f := range []struct{ pointer, name string }{{"/url_secret", s.URLSecret}, {"/signing_secret", s.SigningSecret}, {"/password_secret", s.PasswordSecret}} {
		if f.name != "" && h.Machine.Secret(model.KeyOf(namespace, f.name)) == nil {
			return rest.InvalidField("invalid_value", f.pointer, "names a secret that does not exist; create it with `orrery secret set`")
		}
	}
	return nil
}

func (h *Handler) deleteChannel(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteChannel{Name: name})
}
