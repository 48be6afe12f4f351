package tokenset

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/internal/auth/access"
)

const (
	firstSecret  = "0123456789abcdef"
	secondSecret = "fedcba9876543210"
)

func TestSet(t *testing.T) {
	path := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(path, []byte("a: "+firstSecret), 0o600); err != nil {
		t.Fatal(err)
	}
	s, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	g := s.Find(firstSecret)
	if g == nil || g.Name != "a" || s.Find(secondSecret) != nil || s.Find("") != nil {
		t.Fatal("Find did not match exactly the token in the file")
	}
	set := func(text string, want bool) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if changed, err := s.Reload(); err != nil || changed != want {
			t.Fatalf("Reload = %v, %v; want %v, nil", changed, err, want)
		}
	}
	set("a: "+firstSecret+"\n\n", false)
	set("a: "+firstSecret+"\nb: "+secondSecret, true)
	if s.Find(firstSecret) != g || s.Find(secondSecret).Name != "b" || g.RevocationCtx.Err() != nil {
		t.Fatal("adding a second token failed or affected the first token's grant")
	}
	set("b: "+secondSecret+"\nc: "+firstSecret, true) // renaming a token does not revoke it
	if g.RevocationCtx.Err() != nil || s.Find(firstSecret).Name != "c" {
		t.Fatal("renaming the token revoked it or did not update its name")
	}
	// An invalid file leaves the set unchanged.
	if err := os.WriteFile(path, []byte("oops"), 0o600); err != nil {
		t.Fatal(err)
	}
	if changed, err := s.Reload(); err == nil || changed || s.Find(firstSecret) == nil {
		t.Fatalf("Reload of an invalid file = %v, %v; want an error and unchanged tokens", changed, err)
	}
	set("b: "+secondSecret, true)
	if s.Find(firstSecret) != nil || !errors.Is(context.Cause(g.RevocationCtx), access.ErrTokenRevoked) {
		t.Fatal("the removed token was not revoked")
	}
}
