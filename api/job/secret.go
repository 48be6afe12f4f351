package job

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// The limits on secrets.
const (
	MaxSecretNameBytes = 100
	// MinSecretBytes is the shortest value. Masking a shorter value would damage unrelated output.
	MinSecretBytes   = 6
	MaxSecretBytes   = 16 << 10
	MaxSecretsPerJob = 16
	// MaxSecretBytesPerJob limits the total size of a job's secrets, which must fit into its dispatch.
	MaxSecretBytesPerJob   = 64 << 10
	MaxSecretsPerNamespace = 256
)

// ValidateSecretName describes the problem with a secret's name, or returns "" if it is valid. A valid
// name is also a valid name for an environment variable.
func ValidateSecretName(name string) string {
	if name == "" || len(name) > MaxSecretNameBytes {
		return fmt.Sprintf("must be 1 to %d bytes long", MaxSecretNameBytes)
	}
	for i, c := range name {
		if c != '_' && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (i == 0 || c < '0' || c > '9') {
			return "must contain only letters, digits and underscores, and must not start with a digit"
		}
	}
	return ""
}

// ValidateSecretValue describes the problem with a secret's value, or returns "" if it is valid. The
// description never quotes the value.
func ValidateSecretValue(value string) string {
	isControl := func(c rune) bool { return c < ' ' && c != '\t' && c != '\n' && c != '\r' }
	switch {
	case len(value) < MinSecretBytes || len(value) > MaxSecretBytes:
		return fmt.Sprintf("must be %d to %d bytes long", MinSecretBytes, MaxSecretBytes)
	case !utf8.ValidString(value) || strings.ContainsFunc(value, isControl):
		return "must be UTF-8 text; encode a binary value with base64"
	}
	return ""
}
