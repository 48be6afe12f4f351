package token

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const (
	firstSecret  = "0123456789abcdef"
	secondSecret = "fedcba9876543210"
)

func writeTokenFile(t testing.TB, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestReadFile(t *testing.T) {
	for _, tt := range []struct {
		name, text string
		want       []string // expected token names
		wantErr    string   // expected substring of the error, or "" for success
	}{
		{"one", "  " + firstSecret + "\n", []string{"line 1"}, ""},
		{"named", "# who\r\n\r\nci: " + firstSecret + "\r\nops-2:" + secondSecret, []string{"ci", "ops-2"}, ""},
		{"mixed", firstSecret + "\n" + "ci: " + secondSecret, []string{"line 1", "ci"}, ""},
		{"byte order mark", "\ufeff" + firstSecret, []string{"line 1"}, ""},
		{"empty", "", nil, "is empty"},
		{"comments only", "# " + firstSecret, nil, "is empty"},
		{"short", "ci: secret", nil, "line 1: the token has only 6 characters"},
		{"words", "two words that are long", nil, "has 5 words"},
		{"empty name", ": " + firstSecret, nil, "invalid name"},
		{"name with a space", "my ci: " + firstSecret, nil, "invalid name"},
		{"colon in the token", "ci: " + firstSecret + ":x", nil, "no colon"},
		{"non-ASCII token", "ñandú" + firstSecret, nil, "characters"},
		{"duplicate name", "a: " + firstSecret + "\na: " + secondSecret, nil, "line 2: the name is already used on line 1"},
		{"duplicate token", "a: " + firstSecret + "\nb: " + firstSecret, nil, "line 2: the token duplicates the token on line 1"},
		{"too large", strings.Repeat("#", maxFileBytes+1), nil, "too large"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			all, err := ReadFile(writeTokenFile(t, tt.text))
			if (err == nil) != (tt.wantErr == "") || err != nil && !strings.Contains(err.Error(), tt.wantErr) {
				t.Fatalf("got error %v, want %q", err, tt.wantErr)
			}
			if err != nil && (strings.Contains(err.Error(), firstSecret) || strings.Contains(err.Error(), "secret")) {
				t.Errorf("the error reveals the secret: %s", err)
			}
			var names []string
			for _, token := range all {
				names = append(names, token.Name)
				if text := fmt.Sprintf("%v %+v %#v", token, token, token); strings.Contains(text, token.Secret) {
					t.Errorf("formatting the token reveals the secret: %s", text)
				}
			}
			if !slices.Equal(names, tt.want) {
				t.Errorf("got names %q, want %q", names, tt.want)
			}
		})
	}
	if _, err := ReadFile(filepath.Join(t.TempDir(), "none")); err == nil || !strings.Contains(err.Error(), "does not exist") {
		t.Error(err)
	}
}

func TestIsWorldAccessible(t *testing.T) {
	path := writeTokenFile(t, firstSecret)
	if IsWorldAccessible(path) {
		t.Error("IsWorldAccessible = true for mode 0600, want false")
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if !IsWorldAccessible(path) {
		t.Error("IsWorldAccessible = false for mode 0644, want true")
	}
}

func FuzzReadFile(f *testing.F) {
	for _, seed := range []string{firstSecret, "a: " + firstSecret + "\n# x\n\nb: " + secondSecret, ":", "a:", "\ufeff"} {
		f.Add(seed)
	}
	path := filepath.Join(f.TempDir(), "token")
	f.Fuzz(func(t *testing.T, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		all, err := ReadFile(path)
		if err == nil && len(all) == 0 {
			t.Error("ReadFile returned no tokens and no error")
		}
		for _, token := range all {
			if len(token.Secret) < MinSecretLength || strings.ContainsAny(token.Secret, " \t\r\n:") {
				t.Errorf("ReadFile accepted the invalid secret %q", token.Secret)
			}
		}
	})
}
