package access

import (
	"strings"
	"testing"
)

func TestPrincipalPermissions(t *testing.T) {
	local, ci := Principal{Kind: LocalWithoutToken}, Principal{Kind: TokenHolder, TokenName: "ci"}
	for required := Public; required <= ConnectAgent; required++ {
		if got, want := (Principal{}).HasPermission(required), required == Public; got != want {
			t.Errorf("anonymous HasPermission(%s) = %v, want the opposite", required, got)
		}
		if !local.HasPermission(required) || !ci.HasPermission(required) {
			t.Errorf("permission %s was denied to an authenticated principal", required)
		}
	}
	// No principal has the zero Permission, and a principal of an unknown kind does not even have
	// View.
	for _, principal := range []Principal{{}, local, ci, {Kind: TokenHolder + 1, TokenName: "new"}} {
		if principal.HasPermission(0) || principal.Kind > TokenHolder && principal.HasPermission(View) {
			t.Errorf("principal %+v was granted a permission that should be denied by default", principal)
		}
	}
}

func TestEveryPermissionHasName(t *testing.T) {
	seen := map[string]bool{}
	for p := Public; p <= ConnectAgent; p++ {
		if word := p.String(); seen[word] || strings.Contains(word, " ") {
			t.Errorf("permission %d has a duplicate or missing name: %q", p, word)
		} else {
			seen[word] = true
		}
	}
}
