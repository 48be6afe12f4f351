package token

import (
	"context"
	"errors"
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
		want       []string // names
		says       string   // in the error
	}{
		{"one", "  " + firstSecret + "\n", []string{"line 1"}, ""},
		{"named", "# who\r\n\r\nci: " + firstSecret + "\r\nops-2:" + secondSecret, []string{"ci", "ops-2"}, ""},
		{"mixed", firstSecret + "\n" + "ci: " + secondSecret, []string{"line 1", "ci"}, ""},
		{"a mark at the beginning", "\ufeff" + firstSecret, []string{"line 1"}, ""},
		{"empty", "", nil, "is empty"},
		{"comments only", "# " + firstSecret, nil, "is empty"},
		{"short", "ci: secret", nil, "line 1: it holds only 6 characters"},
		{"words", "two words that are long", nil, "holds 5 words"},
		{"no name", ": " + firstSecret, nil, "no name"},
		{"a name with a blank", "my ci: " + firstSecret, nil, "no name"},
		{"a colon", "ci: " + firstSecret + ":x", nil, "no colon"},
		{"another alphabet", "ñandú" + firstSecret, nil, "characters"},
		{"a name twice", "a: " + firstSecret + "\na: " + secondSecret, nil, "line 2: has the name of the one in line 1"},
		{"a token twice", "a: " + firstSecret + "\nb: " + firstSecret, nil, "line 2: has the token of line 1"},
		{"too large", strings.Repeat("#", maxFileBytes+1), nil, "larger than"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			all, err := ReadFile(writeTokenFile(t, tt.text))
			if (err == nil) != (tt.says == "") || err != nil && !strings.Contains(err.Error(), tt.says) {
				t.Fatalf("error %v, want %q", err, tt.says)
			}
			if err != nil && (strings.Contains(err.Error(), firstSecret) || strings.Contains(err.Error(), "secret")) {
				t.Errorf("the error tells the token: %s", err)
			}
			var names []string
			for _, token := range all {
				names = append(names, token.Name)
				if text := fmt.Sprintf("%v %+v %#v", token, token, token); strings.Contains(text, token.Secret) {
					t.Errorf("printed, it tells the token: %s", text)
				}
			}
			if !slices.Equal(names, tt.want) {
				t.Errorf("names %q, want %q", names, tt.want)
			}
		})
	}
	if _, err := ReadFile(filepath.Join(t.TempDir(), "none")); err == nil || !strings.Contains(err.Error(), "there is no token file") {
		t.Error(err)
	}
}

func TestSet(t *testing.T) {
	path := writeTokenFile(t, "a: "+firstSecret)
	s, err := Load(path)
	if err != nil {
		t.Fatal(err)
	}
	g := s.Find(firstSecret)
	if g == nil || g.Name != "a" || s.Find(secondSecret) != nil || s.Find("") != nil {
		t.Fatal("the wrong ones are known")
	}
	set := func(text string, want bool) {
		t.Helper()
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if changed, err := s.Reload(); err != nil || changed != want {
			t.Fatalf("changed %v, %v", changed, err)
		}
	}
	set("a: "+firstSecret+"\n\n", false)
	set("a: "+firstSecret+"\nb: "+secondSecret, true)
	if s.Find(firstSecret) != g || s.Find(secondSecret).Name != "b" || g.RevocationCtx.Err() != nil {
		t.Fatal("a second token disturbs the first")
	}
	set("b: "+secondSecret+"\nc: "+firstSecret, true) // another name is no other token
	if g.RevocationCtx.Err() != nil || s.Find(firstSecret).Name != "c" {
		t.Fatal("a new name withdraws the token")
	}
	// What can't be read changes nothing.
	if err := os.WriteFile(path, []byte("oops"), 0o600); err != nil {
		t.Fatal(err)
	}
	if changed, err := s.Reload(); err == nil || changed || s.Find(firstSecret) == nil {
		t.Fatalf("changed %v, %v", changed, err)
	}
	set("b: "+secondSecret, true)
	if s.Find(firstSecret) != nil || !errors.Is(context.Cause(g.RevocationCtx), ErrRevoked) {
		t.Fatal("the token is still in force")
	}
}

func TestIsWorldAccessible(t *testing.T) {
	path := writeTokenFile(t, firstSecret)
	if IsWorldAccessible(path) {
		t.Error("only its owner may read it")
	}
	if err := os.Chmod(path, 0o644); err != nil {
		t.Fatal(err)
	}
	if !IsWorldAccessible(path) {
		t.Error("everybody may read it")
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
			t.Error("no token and no error")
		}
		for _, token := range all {
			if len(token.Secret) < minSecretLength || strings.ContainsAny(token.Secret, " \t\r\n:") {
				t.Errorf("%q was taken", token.Secret)
			}
		}
	})
}
