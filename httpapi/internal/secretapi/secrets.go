package secretapi

import (
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/wording"
)

// maxBodyBytes leaves room for a value in which every byte takes six, as in \u0001, and for the JSON around it.
const maxBodyBytes = 7 * job.MaxSecretBytes

// rotationBatchSize is the number of secrets in one proposal of a rotation.
const rotationBatchSize = 32

// Handler serves the routes for secrets.
type Handler struct {
	*backend.Backend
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
				Pattern:     "GET /v1/secrets",
				OperationID: "listSecrets",
				Permission:  access.View,
				Summary:     "List secrets",
				Returns:     "The secrets, without their values.",
				CurlExample: `$ORRERY/v1/secrets`,
				Handler:     rest.Out(h.listSecrets),
			},
			{
				Pattern:      "PUT /v1/secrets/{name}",
				OperationID:  "putSecret",
				Permission:   access.Admin,
				Summary:      "Create a secret or replace its value",
				Description:  "Attempts that start later receive the new value. The node must have a secrets key file.",
				MaxBodyBytes: maxBodyBytes,
				ValueLimit:   rest.ValueLimit{Noun: "a secret", Bytes: job.MaxSecretBytes},
				Revision:     h.revision,
				Returns:      "The secret, without its value.",
				Created:      "The secret was created.",
				CurlExample:  `-X PUT $ORRERY/v1/secrets/DB_PASSWORD --json '{"value":"correct horse"}'`,
				Handler:      backend.Put(h.Backend, h.getSecret, h.putSecret),
			},
			{
				Pattern:     "GET /v1/secrets/{name}",
				OperationID: "getSecret",
				Permission:  access.View,
				Summary:     "Get a secret's metadata",
				Cacheable:   true,
				Returns:     "The secret, without its value.",
				CurlExample: `$ORRERY/v1/secrets/DB_PASSWORD`,
				Handler:     rest.Out(h.getSecret),
			},
			{
				Pattern:     "DELETE /v1/secrets/{name}",
				OperationID: "deleteSecret",
				Permission:  access.Admin,
				Summary:     "Delete a secret",
				Description: "Later attempts of the jobs that request the secret fail.",
				Revision:    h.revision,
				Returns:     "The secret was deleted.",
				CurlExample: `-X DELETE $ORRERY/v1/secrets/DB_PASSWORD`,
				Handler:     rest.Do(h.deleteSecret),
			},
		},
	}
}

// RotationRoute returns the route for key rotation, which belongs to the cluster resource.
func (h *Handler) RotationRoute() rest.Route {
	return rest.Route{
		Pattern:     "POST /v1/cluster/rotate-secrets",
		OperationID: "rotateSecrets",
		Permission:  access.Admin,
		Summary:     "Re-encrypt all secrets",
		Description: "Encrypts the secrets of all namespaces with the first key in this node's key file. Every node must already have that key. The request is safe to repeat.",
		NoRequestID: true,
		Returns:     "The outcome.",
		CurlExample: `-X POST $ORRERY/v1/cluster/rotate-secrets`,
		Handler:     rest.Out(h.rotateSecrets),
	}
}

func (h *Handler) listSecrets(x *rest.Exchange) (*api.SecretList, error) {
	rows := slices.DeleteFunc(h.Machine.Secrets(), func(s *model.Secret) bool { return s.Namespace != x.Namespace })
	return &api.SecretList{Secrets: sliceutil.Map(rows, (*model.Secret).Public)}, nil
}

func (h *Handler) getSecret(x *rest.Exchange) (*job.Secret, error) {
	row := h.Machine.Secret(x.Key())
	if row == nil {
		return nil, wording.Error(fact.SecretNotFound.Reject(x.Name))
	}
	x.SetETagRevision(row.Rev)
	return row.Public(), nil
}

func (h *Handler) putSecret(x *rest.Exchange, body rest.Body[api.SecretRequest]) (*job.Secret, error) {
	var value string
	valueField := rest.FuncField("value", func(d *rest.Decoder, p rest.FieldPath, raw []byte) {
		// A value of another type is left empty and rejected below, because the decoder's error would quote it.
		if raw[0] == '"' {
			value = d.String(p, raw)
		}
	})
	if err := body.Decode(rest.Fields{valueField}); err != nil {
		return nil, err
	}
	if problem := job.ValidateSecretValue(value); problem != "" {
		return nil, rest.BadRequest("invalid_value", "value is a required string that %s", problem)
	}

	encrypter, err := h.Keys.Encrypter()
	if err != nil {
		return nil, err
	}

	// The cluster stores a digest of the request to recognize retries. A plain hash would let its readers
	// test guesses of the value, so use a keyed one.
	x.ReplaceBodyDigest(encrypter.Digest(value))
	cmd := &command.SetSecret{
		Name:         x.Name,
		Precondition: x.Precondition,
		KeyID:        encrypter.KeyID(),
		Ciphertext:   encrypter.Encrypt(x.Key(), value),
	}

	// Each encryption produces a different ciphertext, and the state machine cannot decrypt. If the value
	// is the same, send the stored ciphertext so that the state machine sees that nothing has changed.
	if old := h.Machine.Secret(x.Key()); old != nil && old.KeyID == cmd.KeyID {
		if stored, err := h.Keys.Decrypt(old); err == nil && stored == value {
			cmd.Ciphertext = old.Ciphertext
		}
	}
	return backend.Change(h.Backend, x, cmd, h.getSecret)
}

func (h *Handler) deleteSecret(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteSecret{Name: x.Name, Precondition: x.Precondition}, nil)
}

// rotateSecrets re-encrypts the secrets that use an older key. The result lists those that still do
// afterward, for example because this node lacks the key to decrypt them.
func (h *Handler) rotateSecrets(x *rest.Exchange) (*api.SecretRotation, error) {
	encrypter, err := h.Keys.Encrypter()
	if err != nil {
		return nil, err
	}
	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}

	outdated := func() []*model.Secret {
		return slices.DeleteFunc(h.Machine.Secrets(), func(s *model.Secret) bool { return s.KeyID == encrypter.KeyID() })
	}
	result := &api.SecretRotation{KeyID: encrypter.KeyID(), Remaining: []string{}}
	for batch := range slices.Chunk(outdated(), rotationBatchSize) {
		items := h.reencrypt(encrypter, batch)
		if len(items) == 0 {
			continue
		}
		if _, err := h.ProposeItems(x.Context(), x, items...); err != nil {
			return nil, err
		}
		result.Reencrypted += len(items)
	}

	if err := h.CatchUpWithLeader(x.Context()); err != nil {
		return nil, err
	}
	for _, s := range outdated() {
		result.Remaining = append(result.Remaining, model.NamespaceName(s.Namespace)+"/"+s.Name)
	}
	return result, nil
}

// reencrypt returns a command for each of the secrets that this node can decrypt.
func (h *Handler) reencrypt(encrypter *secret.Encrypter, secrets []*model.Secret) (items []command.Item) {
	for _, row := range secrets {
		if value, err := h.Keys.Decrypt(row); err == nil {
			items = append(items, command.Item{Command: &command.ReencryptSecret{
				Namespace:     row.Namespace,
				Name:          row.Name,
				OldCiphertext: row.Ciphertext,
				KeyID:         encrypter.KeyID(),
				Ciphertext:    encrypter.Encrypt(row.Key(), value),
			}})
		}
	}
	return items
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row := h.Machine.Secret(x.Key()); row != nil {
		return row.Rev
	}
	return 0
}
