package trust

import (
	"crypto/sha256"
	"encoding/base64"
	"strings"
	"testing"
)

// TestPins checks that valid pins are accepted and invalid pins are rejected. It tries all 256
// values of the hash's first byte, because some of them make the base64 text start with a slash.
// That slash must not be mistaken for part of curl's "sha256//" prefix.
func TestPins(t *testing.T) {
	for first := range 256 {
		key := make([]byte, sha256.Size)
		key[0] = byte(first)
		text := base64.StdEncoding.EncodeToString(key)
		for _, pin := range []string{"sha256/" + text, "sha256//" + text} { // the second form is curl's
			if _, err := (Config{Pins: []string{pin}}).TLS(); err != nil {
				t.Errorf("valid pin %s was rejected: %v", pin, err)
			}
		}
	}
	for _, bad := range []string{"", "sha256/", "sha256/AAAA", "md5/" + base64.StdEncoding.EncodeToString(make([]byte, sha256.Size)), base64.StdEncoding.EncodeToString(make([]byte, sha256.Size))} {
		if _, err := (Config{Pins: []string{bad}}).TLS(); err == nil {
			t.Errorf("invalid pin %q was accepted", bad)
		}
	}
}

func TestRefusedConnectionMentionsMissingPort(t *testing.T) {
	for addr, want := range map[string]bool{"https://n1.test": true, "http://[::1]": true, "https://n1.test:443": false} {
		if got := ExplainRefusedConnection(addr); strings.Contains(got, "7700") != want {
			t.Errorf("ExplainRefusedConnection(%q) = %q", addr, got)
		}
	}
}
