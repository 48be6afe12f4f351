package secretapi

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/secret"
)

// maxBodyBytes leaves room for a value in which every byte is escaped.
const maxBodyBytes = 7 * job.MaxSecretBytes

// rotationBatchSize is the number of secrets in one proposal of a rotation.
const rotationBatchSize = 32

// Handler serves the routes for secrets.
type Handler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
	// Keys is nil if the node has no key file.
	Keys *secret.Keyring
}

// Resource returns the routes and documentation for a namespace's secrets.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "secrets",
		Doc: "Store credentials for jobs, webhooks and notify steps. Values are encrypted, and no endpoint returns them.",
		Routes: []rest.Route{
			{
				Method: http.MethodGet, Path: "/v1/secrets", OperationID: "listSecrets", Tag: "secrets", Permission: access.View,
				Summary:          "List secrets",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The secrets, without their values.", JSONBodyType: reflect.TypeFor[api.SecretList]()}},
				CurlExample:      `$ORRERY/v1/secrets`,
				Handle:           h.listSecrets,
			},
			{
				Method: http.MethodPut, Path: "/v1/secrets/{name}", OperationID: "putSecret", Tag: "secrets", Permission: access.Admin,
				Summary:          "Create a secret or replace its value",
				Description:      "Attempts that start later receive the new value. The node must have a secrets key file.",
				Params:           []rest.Param{rest.RequestIDParam()},
				RequestBodyType:  reflect.TypeFor[api.SecretRequest](),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The value was stored."}}, ErrorStatuses: []int{http.StatusConflict},
				CurlExample: `-X PUT $ORRERY/v1/secrets/DB_PASSWORD --json '{"value":"correct horse"}'`,
				Handle:      rest.WithPathParam(pathSecret, h.putSecret),
			},
			{
				Method: http.MethodDelete, Path: "/v1/secrets/{name}", OperationID: "deleteSecret", Tag: "secrets", Permission: access.Admin,
				Summary:          "Delete a secret",
				Description:      "Later attempts of the jobs that request the secret fail.",
				Params:           []rest.Param{rest.RequestIDParam()},
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The secret was deleted."}}, ErrorStatuses: []int{http.StatusNotFound},
				CurlExample: `-X DELETE $ORRERY/v1/secrets/DB_PASSWORD`,
				Handle:      rest.WithPathParam(pathSecret, h.deleteSecret),
			},
		},
	}
}

// RotationRoute returns the route for key rotation, which belongs to the cluster resource.
func (h *Handler) RotationRoute() rest.Route {
	return rest.Route{
		Method: http.MethodPost, Path: "/v1/cluster/rotate-secrets", OperationID: "rotateSecrets", Tag: "cluster", Permission: access.Admin,
		Summary:          "Re-encrypt all secrets",
		Description:      "Encrypts the secrets of all namespaces with the first key in this node's key file. Every node must already have that key. The request is safe to repeat.",
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The outcome.", JSONBodyType: reflect.TypeFor[api.SecretRotation]()}},
		ErrorStatuses:    []int{http.StatusConflict},
		CurlExample:      `-X POST $ORRERY/v1/cluster/rotate-secrets`,
		Handle:           h.rotateSecrets,
	}
}

func pathSecret(r *http.Request) (string, error) {
	name := r.PathValue("name")
	if problem := job.ValidateSecretName(name); problem != "" {
		return "", rest.BadRequest("invalid_name", "a secret's name %s", problem)
	}
	return name, nil
}

func (h *Handler) listSecrets(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	rows := slices.DeleteFunc(h.Machine.Secrets(), func(s *model.Secret) bool { return s.Namespace != response.Namespace })
	return response.WriteJSON(http.StatusOK, &api.SecretList{Secrets: append([]*job.Secret{}, model.ToPublicSlice(rows)...)})
}

func (h *Handler) putSecret(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	var value string
	err := response.DecodeBody(r, maxBodyBytes, false, rest.Fields{rest.FuncField("value", func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
		if raw[0] == '"' { // the decoder's error for another type would quote the value
			value = d.String(p, raw)
		}
	})})
	if err != nil {
		return err
	}
	if problem := job.ValidateSecretValue(value); problem != "" {
		return rest.BadRequest("invalid_value", "value is a required string that %s", problem)
	}
	e, err := h.Keys.Encrypter()
	if err != nil {
		return err
	}
	response.ReplaceBodyDigest(e.Digest(value))
	c := &command.SetSecret{Name: name, KeyID: e.KeyID(), Ciphertext: e.Encrypt(response.NamespacedKey(name), value)}
	if old := h.Machine.Secret(response.NamespacedKey(name)); old != nil && old.KeyID == c.KeyID {
		if stored, err := h.Keys.Decrypt(old); err == nil && stored == value {
			c.Ciphertext = old.Ciphertext // lets the state machine see that nothing has changed
		}
	}
	if _, err := h.Backend.ProposeCommand(response, r, c); err != nil {
		return err
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}

func (h *Handler) deleteSecret(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteSecret{Name: name})
}

func (h *Handler) rotateSecrets(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if err := response.RequireEmptyBody(r); err != nil {
		return err
	}
	e, err := h.Keys.Encrypter()
	if err != nil {
		return err
	}
	if err := h.Backend.CatchUpWithLeader(r.Context()); err != nil {
		return err
	}
	outdated := func() []*model.Secret {
		return slices.DeleteFunc(h.Machine.Secrets(), func(s *model.Secret) bool { return s.KeyID == e.KeyID() })
	}
	result := &api.SecretRotation{KeyID: e.KeyID(), Remaining: []string{}}
	for batch := range slices.Chunk(outdated(), rotationBatchSize) {
		items := h.reencrypt(e, batch)
		if len(items) == 0 {
			continue
		}
		if _, err := h.Backend.ProposeItems(r.Context(), response, items...); err != nil {
			return err
		}
		result.Reencrypted += len(items)
	}
	if err := h.Backend.CatchUpWithLeader(r.Context()); err != nil {
		return err
	}
	for _, s := range outdated() {
		result.Remaining = append(result.Remaining, cmp.Or(s.Namespace, job.DefaultNamespace)+"/"+s.Name)
	}
	return response.WriteJSON(http.StatusOK, result)
}

// reencrypt returns a command for each of the secrets that this node can decrypt.
func (h *Handler) reencrypt(e *secret.Encrypter, secrets []*model.Secret) (items []command.Item) {
	for _, s := range secrets {
		if value, err := h.Keys.Decrypt(s); err == nil {
			items = append(items, command.Item{Command: &command.ReencryptSecret{
				Namespace: s.Namespace, Name: s.Name, OldCiphertext: s.Ciphertext, KeyID: e.KeyID(), Ciphertext: e.Encrypt(s.Key(), value),
			}})
		}
	}
	return items
}
