package workflow

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/payloads"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// SecretNames returns the names of the secrets that the request needs.
func (n *NotifyRequest) SecretNames() (names []string) {
	for _, h := range n.SecretHeaders {
		names = append(names, payloads.SecretHeader(h.Value).Name())
	}
	if n.SigningSecret != "" {
		names = append(names, n.SigningSecret)
	}
	return names
}

// readSecretName parses the literal name of a secret.
func (p *parser) readSecretName(n *yaml.Node, path string) string {
	if problem := job.ValidateSecretName(n.Value); problem != "" {
		p.errorf(n, path, "the name of a secret cannot contain an expression, and %s", problem)
	}
	return n.Value
}

func (p *parser) readSecretHeaders(n *yaml.Node, path string) job.Labels {
	if n.Kind != yaml.MappingNode || len(n.Content) > 2*job.MaxSecretsPerJob {
		p.errorf(n, path, "secret_headers must map at most %d header names to the names of secrets", job.MaxSecretsPerJob)
		return nil
	}

	headers := make(map[string]string)
	for key, value := range mappingFields(n) {
		name := *value
		if !hasExpression(value) {
			name.Value = payloads.SecretHeader(value.Value).Name()
		}
		p.readSecretName(&name, path)
		headers[key.Value] = value.Value
	}
	return job.LabelsOf(headers)
}

// completeHost matches the start of a URL, up to the slash that follows the host.
var completeHost = lazyregexp.New(`^https?://[^/]+/`)

// checkSecretRecipient applies checkLiteralHost to the payload of an http job, which may be nil or
// a single expression.
func (p *parser) checkSecretRecipient(with *yaml.Node, path string) {
	if with != nil {
		p.checkLiteralHost(cmp.Or(mappingValue(with, "url"), with), joinPath(path, "url"))
	}
}

// checkLiteralHost rejects a URL whose host an expression can change.
func (p *parser) checkLiteralHost(url *yaml.Node, path string) {
	literal, _, _ := strings.Cut(url.Value, "${{")
	if hasExpression(url) && !completeHost().MatchString(literal) {
		p.errorf(url, path, "a request that uses a secret needs a literal host, because a run's input must not choose who receives the secret; use expressions only after the host and a slash")
	}
}
