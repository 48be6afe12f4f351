package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Secrets returns the namespace's secrets, sorted by name and without their values.
func (c *Client) Secrets(ctx context.Context) ([]*job.Secret, error) {
	var list api.SecretList
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/secrets"}, &list)
	return list.Secrets, err
}

// SetSecret creates a secret or replaces its value. If the node has no secrets key file, the error's
// code is "no_secrets_key".
func (c *Client) SetSecret(ctx context.Context, name, value string) error {
	return c.doAndDecode(ctx, request{method: http.MethodPut, path: secretPath(name), body: api.SecretRequest{Value: value}, idempotent: true}, nil)
}

// DeleteSecret deletes a secret. If it does not exist, the error's code is "secret_not_found".
func (c *Client) DeleteSecret(ctx context.Context, name string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: secretPath(name), idempotent: true}, nil)
}

func secretPath(name string) string { return "/v1/secrets/" + url.PathEscape(name) }

// RotateSecrets encrypts the secrets of all namespaces with the first key in the node's key file. The
// other keys are no longer needed if the result lists no remaining secrets.
func (c *Client) RotateSecrets(ctx context.Context) (*api.SecretRotation, error) {
	return requestAndDecodeNew[api.SecretRotation](ctx, c, request{method: http.MethodPost, path: "/v1/cluster/rotate-secrets", idempotent: true})
}
