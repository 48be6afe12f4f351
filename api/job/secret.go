package job

import (
	"fmt"
	"regexp"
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
	if !secretName.MatchString(name) {
		return "must contain only letters, digits and underscores, and must not start with a digit"
	}
	return ""
}

var secretName = regexp.MustCompile(`^[A-Za-z_]\w*$`)

// ValidateSecretValue describes the problem with a secret's value, or returns "" if it is valid. The
// description never quotes the value.
func ValidateSecretValue(value string) string {
	isControl := func(c rune) bool { return c < ' ' && !strings.ContainsRune("\t\n\r", c) }
	switch {
	case len(value) < MinSecretBytes || len(value) > MaxSecretBytes:
		return fmt.Sprintf("must be %d to %d bytes long", MinSecretBytes, MaxSecretBytes)
	case !utf8.ValidString(value) || strings.ContainsFunc(value, isControl):
		return "must be UTF-8 text; encode a binary value with base64"
	}
	return ""
}
