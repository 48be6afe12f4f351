package client

import (
	"context"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Secrets returns the namespace's secrets, sorted by name and without their values.
func (c *Client) Secrets(ctx context.Context) ([]*job.Secret, error) {
	var list api.SecretList
	err := c.do(ctx, get("/v1/secrets", nil), &list)
	return list.Secrets, err
}

// SetSecret creates a secret or replaces its value. If the node has no secrets key file, the error's
// code is "no_secrets_key".
func (c *Client) SetSecret(ctx context.Context, name, value string) error {
	return c.do(ctx, put(secretPath(name), api.SecretRequest{Value: value}), nil)
}

// DeleteSecret deletes a secret. If it does not exist, the error's code is "secret_not_found".
func (c *Client) DeleteSecret(ctx context.Context, name string) error {
	return c.do(ctx, del(secretPath(name)), nil)
}

func secretPath(name string) string { return "/v1/secrets/" + url.PathEscape(name) }

// RotateSecrets encrypts the secrets of all namespaces with the first key in the node's key file. The
// other keys are no longer needed if the result lists no remaining secrets.
func (c *Client) RotateSecrets(ctx context.Context) (*api.SecretRotation, error) {
	return fetch[api.SecretRotation](ctx, c, post("/v1/cluster/rotate-secrets", nil))
}
