package connection

import (
	"cmp"
	"os"
	"slices"
	"strings"
)

// DefaultAddr is the address that a node listens on by default.
const DefaultAddr = "http://127.0.0.1:7700"

// Settings points to the fields of a client's or an agent's configuration that have defaults in the
// environment.
type Settings struct {
	Addrs                               *[]string
	Namespace, Token, TokenFile, CAFile *string
	Insecure                            *bool
	// CustomTrust is set if the configuration has pins or its own HTTP client.
	CustomTrust bool
	// IgnoreEnvironment leaves DefaultAddr as the only default.
	IgnoreEnvironment bool
}

// ApplyEnvironment fills in the empty settings.
func ApplyEnvironment(s Settings) {
	if len(*s.Addrs) == 0 && !s.IgnoreEnvironment {
		*s.Addrs = strings.Fields(strings.ReplaceAll(os.Getenv("ORRERY_ADDR"), ",", " "))
	}
	if len(*s.Addrs) == 0 {
		*s.Addrs = []string{DefaultAddr}
	}

	if s.IgnoreEnvironment {
		return
	}
	*s.Namespace = cmp.Or(*s.Namespace, os.Getenv("ORRERY_NAMESPACE"))
	if *s.Token == "" && *s.TokenFile == "" {
		*s.TokenFile = os.Getenv("ORRERY_TOKEN_FILE")
		if *s.TokenFile == "" {
			*s.Token = strings.TrimSpace(os.Getenv("ORRERY_TOKEN"))
		}
	}

	if !s.CustomTrust {
		*s.CAFile = cmp.Or(*s.CAFile, os.Getenv("ORRERY_CA_FILE"))
	}
	if slices.Contains([]string{"1", "t", "true"}, strings.ToLower(os.Getenv("ORRERY_INSECURE"))) {
		*s.Insecure = true
	}
}
