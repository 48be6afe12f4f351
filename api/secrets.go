package api

import "github.com/orrery-io/orrery/api/job"

// SecretRequest is the body of PUT /v1/secrets/{name}.
type SecretRequest struct {
	// Value is the secret's value: 6 bytes to 16 KiB of text. No endpoint returns it.
	Value string `json:"value"`
}

// SecretList is the response to GET /v1/secrets.
type SecretList struct {
	// All of the namespace's secrets, sorted by name and without their values.
	Secrets []*job.Secret `json:"secrets"`
}

// SecretRotation is the response to POST /v1/cluster/rotate-secrets.
type SecretRotation struct {
	// KeyID is the ID of the first key in the node's key file.
	KeyID string `json:"key_id"`
	// Reencrypted is the number of secrets that this request encrypted with that key.
	Reencrypted int `json:"reencrypted"`
	// Remaining holds the secrets that still use another key, as NAMESPACE/NAME. The node lacks their key, or
	// another node has just set them.
	Remaining []string `json:"remaining"`
}
