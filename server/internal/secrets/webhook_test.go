package secrets

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWebhookSecretsFile(t *testing.T) {
	for _, tt := range []struct{ text, wantSecret, wantError string }{
		{"# a=\n\na=x==\r\n", "x==", ""},
		{"a=x\na=y\n", "", "line 3: the name is already used on line 2"},
		{"a= \n", "", "line 2: the secret is empty"},
	} {
		file := filepath.Join(t.TempDir(), "secrets")
		if err := os.WriteFile(file, []byte("other=z\n"+tt.text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := Load(t.Context(), Config{WebhookSecrets: file})
		if (err == nil) != (tt.wantError == "") || !strings.Contains(fmt.Sprint(err), tt.wantError) {
			t.Errorf("%q: got the error %v, want %q", tt.text, err, tt.wantError)
		}
		for name, want := range map[string]string{"a": tt.wantSecret, "other": "z"} {
			if got, err := WebhookLookup(file)(name); string(got) != want || (err == nil) != (want != "") {
				t.Errorf("%q: got the secret %q and the error %v for %s, want %q", tt.text, got, err, name, want)
			}
		}
	}
}
