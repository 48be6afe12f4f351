package runapi

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/webhook"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textfile"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// A webhook lets an external service start a run without an API token. The sender signs the body
// instead; see package webhook.

const mediaForm = "application/x-www-form-urlencoded"

func (h *Handler) webhookRoute() rest.Route {
	return rest.Route{
		Pattern:     "POST /v1/hooks/{name}",
		OperationID: "receiveWebhook",
		Permission:  access.Public,
		Summary:     "Start a run from a webhook",
		Description: "Starts the workflow that has a trigger for this webhook, and passes it the request body. " +
			"If the webhook has a secret, sign the request with the scheme that the trigger specifies: github, stripe, standard or svix. Otherwise, send a token that may start the workflow. " +
			"Without a valid signature or such a token, every request gets the same error, whether or not the webhook exists. " +
			"Repeated deliveries start only one run. To detect them, the github scheme compares the body, the stripe scheme compares the body's id field, and the standard and svix schemes compare the signed ID header. " +
			"Without a secret, repeated deliveries are detected by the webhook-id, svix-id, X-GitHub-Delivery or Idempotency-Key header. " +
			"With the github scheme, the JSON can also be sent in a form field named payload.",
		Params: []rest.Param{
			{Name: "X-Hub-Signature-256", In: "header", Doc: "For the github scheme: the prefix `sha256=` followed by the hex-encoded HMAC-SHA256 of the body."},
			{Name: "Stripe-Signature", In: "header", Doc: "For the stripe scheme: `t=TIMESTAMP,v1=SIGNATURE`, where the signature is the hex-encoded HMAC-SHA256 of `timestamp.body`. The timestamp must be within five minutes of the server's clock."},
			{Name: "webhook-id", In: "header", Doc: "For the standard and svix schemes: the unique ID of the delivery. You can send svix-id, svix-timestamp and svix-signature instead of the corresponding webhook-* headers."},
			{Name: "Idempotency-Key", In: "header", Doc: "For a webhook without a secret: the unique ID of the delivery. It is ignored if the webhook has a secret."},
			{Name: "webhook-timestamp", In: "header", Doc: "The signing time, in seconds since the Unix epoch. It must be within five minutes of the server's clock."},
			{Name: "webhook-signature", In: "header", Doc: "The prefix `v1,` followed by the base64-encoded HMAC-SHA256 of `id.timestamp.body`."},
		},
		RequestBodyType: reflect.TypeFor[job.JSON](),
		NoRequestID:     true,
		SuccessResponses: []rest.ResponseSpec{
			{
				Status:       http.StatusAccepted,
				Doc:          "The run was created, or it already exists because the delivery is a duplicate.",
				JSONBodyType: reflect.TypeFor[api.WebhookResult](),
			},
			{
				Status:       http.StatusOK,
				Doc:          "No run was started, because the trigger's condition is false or the delivery is a GitHub ping.",
				JSONBodyType: reflect.TypeFor[api.WebhookResult](),
			},
		},
		ErrorStatuses: []int{http.StatusUnauthorized},
		CurlExample:   `$ORRERY/v1/hooks/github --json '{"ref":"refs/heads/main"}'`,
		Handler:       rest.Raw(h.receiveWebhook),
	}
}

func (h *Handler) receiveWebhook(x *rest.Exchange) error {
	owner, trigger, err := h.findWebhookTrigger(x.Context(), x.Namespace, x.Name)
	if err != nil {
		// The sender is not authenticated yet, so it must not learn the cause. Flatten err to text, which makes
		// it an internal error: the cause goes only to the log, and the sender gets a 500 and retries.
		return errors.New("look up the webhook: " + err.Error())
	}

	// For an unknown webhook, owner is "", so the target is the whole namespace.
	permitted := x.Principal.Can(access.Submit, access.Target{Namespace: x.Namespace, Workflow: owner})
	signed := trigger != nil && trigger.Webhook.SecretName != ""
	if !permitted && !signed {
		// A client can tell whether its body was read. Read it as for a signed webhook, so that the
		// rejection does not reveal whether the webhook exists.
		buf, err := x.ReadBody(rest.MaxSubmissionBodyBytes)
		if err == nil {
			rest.PutBuffer(buf)
		}
		return concealWebhookError(x, err)
	}
	if trigger == nil {
		return job.Errorf(job.NotFound, "webhook_not_found", "webhook %q not found; no workflow has a trigger with that name", x.Name)
	}

	body, delivery, err := h.readDelivery(x, trigger.Webhook, permitted)
	if err != nil {
		return err
	}
	mayBeGitHub := trigger.Webhook.Scheme == "" || trigger.Webhook.Scheme == webhook.GitHub
	if mayBeGitHub && webhook.IsGitHubPing(x.Request.Header, body) {
		return x.WriteJSON(http.StatusOK, &api.WebhookResult{Skipped: api.WebhookPing})
	}
	return h.startDelivery(x, owner, trigger, delivery, body)
}

// startDelivery starts a run of the workflow named owner, unless the trigger's condition is false.
func (h *Handler) startDelivery(
	x *rest.Exchange, owner string, trigger *workflow.Trigger, delivery webhook.Delivery, body job.JSON,
) error {
	start := new(command.StartRun)
	if delivery.DedupKey != "" {
		start.IdempotencyKey = "webhook/" + x.Name + "/" + delivery.DedupKey
	}

	data := workflow.TriggerData{Payload: body, Headers: webhook.HeadersJSON(x.Request.Header)}
	accepted, failure := trigger.Webhook.Accepts(data)
	if failure != nil {
		return h.rejectUnlessStarted(x, start,
			rest.BadRequest("invalid_webhook", "cannot evaluate the condition of webhook %s for this request: %s", x.Name, failure.Message))
	}
	if !accepted {
		return x.WriteJSON(http.StatusOK, &api.WebhookResult{Skipped: api.WebhookFiltered})
	}

	spec, err := h.Definitions.TriggeredRunSpec(x.Context(), x.Namespace, owner, trigger, data)
	if leader.IsReadError(err) || database.IsMissingOrDamaged(err) { // the node is at fault, not the request
		return err
	}
	if err != nil {
		return h.rejectUnlessStarted(x, start,
			rest.BadRequest("invalid_webhook", "cannot start workflow %s with this request body: %s", owner, err))
	}

	start.Spec = *spec
	start.Spec.Cause = model.RunCause{Kind: "webhook", Name: x.Name, ID: textutil.Excerpt(delivery.ID)}
	if trigger.Webhook.SecretName != "" { // a signed delivery needs no token, so the run is attributed to its run_as identity
		if err := h.Definitions.AuthorizeWebhook(x.Namespace, spec, trigger); err != nil {
			return err
		}
		start.CreatedBy = spec.RunAs
	}
	return h.proposeDelivery(x, start)
}

// rejectUnlessStarted returns rejection, unless the sender is repeating a delivery that already started a run.
// The workflow may have changed since then, so that delivery gets the existing run instead.
func (h *Handler) rejectUnlessStarted(x *rest.Exchange, start *command.StartRun, rejection error) error {
	started, err := h.RunAlreadyStarted(x, start.IdempotencyKey)
	if err != nil {
		return err
	}
	if !started {
		return rejection
	}
	return h.proposeDelivery(x, start)
}

func (h *Handler) proposeDelivery(x *rest.Exchange, start *command.StartRun) error {
	res, err := h.ProposeItem(x.Context(), x, command.Item{Command: start})
	if err != nil {
		return err
	}
	return x.WriteJSON(http.StatusAccepted, &api.WebhookResult{Run: res.Job, Existing: res.Existing})
}

// concealWebhookError returns the error for a client that has neither the permission to start a
// webhook's workflow nor a valid signature. The error does not depend on whether the webhook or its
// namespace exists. cause may be nil.
func concealWebhookError(x *rest.Exchange, cause error) error {
	const hint = "check the webhook's name, namespace and signature; to get the exact reason, repeat the request with a token that may start the workflow"
	switch {
	case errors.Is(cause, rest.ErrNoMemory): // the sender should retry
		return cause
	case job.KindOf(cause) == job.TooLarge: // the limit is the same for every name
		return cause
	case x.AuthError == nil:
		return x.Principal.Denied(access.Submit, access.Target{Namespace: x.Namespace}).WithHint(hint)
	}
	return job.Errorf(job.Unauthorized, "webhook_rejected",
		"the request has no valid signature or token for this webhook, or the webhook does not exist").WithHint(hint)
}

// readDelivery reads a webhook request and checks its signature. It returns the JSON payload. Unless
// the client is permitted to start the workflow, it conceals every error until the signature is verified.
func (h *Handler) readDelivery(
	x *rest.Exchange, hook *workflow.WebhookTrigger, permitted bool,
) (payload job.JSON, delivery webhook.Delivery, err error) {
	var body []byte
	buf, err := x.ReadBody(rest.MaxSubmissionBodyBytes)
	if err == nil {
		defer rest.PutBuffer(buf)
		body = buf.Bytes()
		delivery, err = h.identifyDelivery(x.Namespace, hook, x.Request.Header, body)
	}
	if err != nil && !permitted {
		err = concealWebhookError(x, err)
	}
	if err != nil {
		return nil, delivery, err
	}

	payload, err = webhookPayload(x.Request, hook, body)
	return payload, delivery, err
}

// webhookPayload returns a copy of the JSON in the body of a webhook request.
func webhookPayload(r *http.Request, hook *workflow.WebhookTrigger, body []byte) (job.JSON, error) {
	accepted := []string{rest.MediaJSON}
	// GitHub can send form data. Other schemes reject it, because any web page could post a form to an unsigned webhook.
	if hook.Scheme == webhook.GitHub {
		accepted = append(accepted, mediaForm)
	}
	media, err := rest.CheckContentType(r, accepted...)
	if err != nil {
		return nil, err
	}

	if media == mediaForm {
		body, err = webhook.JSONFromFormBody(body)
		if err != nil {
			return nil, rest.BadRequest("invalid_webhook", "%s", err)
		}
	}

	body = textfile.Decode(body)
	if err := rest.CheckJSON("the body", body); err != nil {
		return nil, err
	}
	return bytes.Clone(jsonscan.Trim(body)), nil
}

// findWebhookTrigger finds the workflow that uses the named webhook. It returns the workflow's name
// and the matching trigger. The trigger is nil if no workflow uses the webhook.
func (h *Handler) findWebhookTrigger(ctx context.Context, namespace, name string) (string, *workflow.Trigger, error) {
	var readErr, lostErr error // these matter only if no readable workflow uses the webhook
	for _, row := range h.Machine.Workflows() {
		if !row.HasTriggers || row.Namespace != namespace {
			continue
		}
		def, err := h.Definitions.Get(ctx, row.Key(), row.Version)
		if leader.IsReadError(err) {
			readErr = err
		} else if database.IsMissingOrDamaged(err) {
			lostErr = err
		}
		if err != nil {
			continue // an unusable definition must not disable the webhooks of other workflows
		}

		for i := range def.Triggers {
			if trigger := &def.Triggers[i]; trigger.Webhook != nil && trigger.Webhook.Name == name {
				return row.Name, trigger, nil
			}
		}
	}
	return "", nil, cmp.Or(readErr, lostErr)
}

// CheckWebhooksUnique returns an error if another workflow in the namespace already uses one of the
// webhook names in def.
func (h *Handler) CheckWebhooksUnique(ctx context.Context, principal access.Principal, namespace string, def *workflow.Definition) error {
	for _, wanted := range def.Triggers {
		if wanted.Webhook == nil {
			continue
		}
		owner, trigger, err := h.findWebhookTrigger(ctx, namespace, wanted.Webhook.Name)
		if leader.IsReadError(err) { // a lost definition must not block the webhooks of other workflows
			return err
		}

		if trigger != nil && owner != def.Name {
			user := "another workflow"
			if principal.Can(access.View, access.Target{Namespace: namespace, Workflow: owner}) {
				user = "workflow " + owner
			}
			return job.Errorf(job.Conflict, "webhook_taken", "%s already uses the webhook name %q", user, wanted.Webhook.Name).
				WithHint("choose a different webhook name")
		}
	}
	return nil
}

// identifyDelivery returns the identity of a webhook request. If the webhook has a secret, it
// returns an error unless the body is signed with that secret.
func (h *Handler) identifyDelivery(
	namespace string, hook *workflow.WebhookTrigger, header http.Header, body []byte,
) (webhook.Delivery, error) {
	if hook.SecretName == "" {
		return webhook.UnsignedDelivery(header), nil
	}

	values, err := h.SecretKeys.Values(h.Machine, namespace, hook.SecretName)
	if err != nil {
		return webhook.Delivery{}, job.Errorf(job.Unavailable, "no_secret",
			"the webhook's secret does not exist, or this node cannot decrypt it").
			WithHint("create it with %s, and start every node with the same --secrets-key-file", job.Mention("secret set"))
	}

	delivery, err := hook.Scheme.Verify([]byte(values[hook.SecretName]), header, body, h.Machine.Now().Time())
	if err != nil {
		return delivery, job.Errorf(job.Unauthorized, "bad_signature", "invalid webhook signature: %s", err)
	}
	return delivery, nil
}
