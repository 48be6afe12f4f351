package secrets

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/orrery-io/orrery/internal/blocking"
	"github.com/orrery-io/orrery/server/internal/configerr"
	"github.com/orrery-io/orrery/server/internal/reload"
)

// WebhookLookup returns a function that looks up a signing secret by name in the given file. Each
// line of the file has the form NAME=SECRET. Each read has a timeout, so that requests do not pile
// up on a hung file system.
func WebhookLookup(file string) func(name string) ([]byte, error) {
	guard := blocking.NewGuard(reload.ReadTimeout)
	return func(name string) ([]byte, error) {
		read := func() ([]byte, error) { return readWebhookSecret(file, name) }
		return blocking.CallRejectingPipes(context.Background(), guard, read, file)
	}
}

// readWebhookSecret reads the signing secret with the given name.
func readWebhookSecret(file, name string) ([]byte, error) {
	if file == "" {
		return nil, errors.New("no webhook secrets file is configured")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	// An invalid line that was added after startup disables only the secret that it names.
	if secrets, _ := parseWebhookSecrets(string(text)); secrets[name] != "" {
		return []byte(secrets[name]), nil
	}
	return nil, fmt.Errorf("%s has no valid secret named %s", file, name)
}

// checkWebhookSecrets returns an error if the file has a duplicate name or an empty secret. A file
// that cannot be read is not an error, because it may be created after the node starts.
func checkWebhookSecrets(ctx context.Context, file string) error {
	read := func() ([]byte, error) { return os.ReadFile(file) }
	text, _ := blocking.CallRejectingPipes(ctx, blocking.NewGuard(reload.ReadTimeout), read, file)
	if _, problems := parseWebhookSecrets(string(text)); len(problems) > 0 {
		return configerr.Errorf("the webhook secrets file %s is invalid: %s", file, strings.Join(problems, "; "))
	}
	return nil
}

// parseWebhookSecrets returns the secrets by name. A duplicate name has an empty secret. The problems
// give only line numbers, because the name on a malformed line may be a secret.
func parseWebhookSecrets(text string) (secrets map[string]string, problems []string) {
	secrets = make(map[string]string)
	lineByName := make(map[string]int)
	for i, line := range strings.Split(text, "\n") {
		name, secret, ok := strings.Cut(strings.TrimSpace(line), "=")
		if !ok || strings.HasPrefix(name, "#") {
			continue
		}
		if previous := lineByName[name]; previous != 0 {
			problems = append(problems, fmt.Sprintf("line %d: the name is already used on line %d, so remove one of the lines", i+1, previous))
			secret = ""
		} else if secret == "" {
			problems = append(problems, fmt.Sprintf("line %d: the secret is empty, so write NAME=SECRET or remove the line", i+1))
		}
		secrets[name], lineByName[name] = secret, i+1
	}
	return secrets, problems
}
