package payloads

import (
	"maps"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// SecretHeader is a header value whose last word is the name of a secret, such as "API_KEY" or
// "Bearer API_KEY". Errors never include it, because it may be a misplaced credential.
type SecretHeader string

// Name returns the name of the secret.
func (h SecretHeader) Name() string { return string(h[strings.LastIndexByte(string(h), ' ')+1:]) }

// Expand returns the header value with the secret's value in place of its name.
func (h SecretHeader) Expand(secrets map[string]string) string {
	return strings.TrimSuffix(string(h), h.Name()) + secrets[h.Name()]
}

func (p *HTTP) validateSecretHeaders(d *decoder) {
	for _, name := range slices.Sorted(maps.Keys(p.SecretHeaders)) {
		header := p.SecretHeaders[name]
		if !isToken(name) {
			d.reject("/secret_headers", "has the invalid header name %.64q", name)
		} else if job.ValidateSecretName(header.Name()) != "" || !IsHeaderValue(string(header)) {
			d.reject(member("/secret_headers", name),
				`must be the name of a secret with an optional prefix, such as "API_KEY" or "Bearer API_KEY"`)
		}
	}

	for name := range p.Headers {
		if len(p.SecretHeaders) > 0 && strings.EqualFold(name, "Host") {
			d.reject("/headers", "cannot set Host together with secret_headers, because only the URL may choose who receives a secret")
		}
	}
}

// validateSecrets rejects a decoded payload that needs other secrets than those that its job lists.
func (d *decoder) validateSecrets(payload any, listed []string) {
	switch p := payload.(type) {
	case *Exec: // receives every secret as an environment variable
	case *HTTP:
		p.validateSecrets(d, listed)
	default:
		if len(listed) > 0 {
			d.reject("", "is for a built-in handler that cannot use secrets; remove the job's secrets")
		}
	}
}

func (p *HTTP) validateSecrets(d *decoder, listed []string) {
	if len(listed) > 0 && len(p.SecretHeaders) == 0 {
		d.reject("/secret_headers",
			`is required to send the job's secrets; use a value such as {"Authorization":"Bearer %s"}`, listed[0])
	}

	for _, name := range slices.Sorted(maps.Keys(p.SecretHeaders)) {
		if !slices.Contains(listed, p.SecretHeaders[name].Name()) {
			d.reject(member("/secret_headers", name),
				"names a secret that is not in the job's secrets field; add it there, or pass --secret")
		}
	}
}
