package api

import "github.com/orrery-io/orrery/api/job"

// SecretRequest is the body of PUT /v1/secrets/{name}.
type SecretRequest struct {
	Value string `json:"value" doc:"The secret's value: 6 bytes to 16 KiB of text. No endpoint returns it."`
}

// SecretList is the response to GET /v1/secrets.
type SecretList struct {
	Secrets []*job.Secret `json:"secrets" doc:"All of the namespace's secrets, sorted by name and without their values."`
}

// SecretRotation is the response to POST /v1/cluster/rotate-secrets.
type SecretRotation struct {
	KeyID       string   `json:"key_id" doc:"The ID of the first key in the node's key file."`
	Reencrypted int      `json:"reencrypted" doc:"The number of secrets that this request encrypted with that key."`
	Remaining   []string `json:"remaining" doc:"The secrets that still use another key, as NAMESPACE/NAME. The node lacks their key, or another node has just set them."`
}
