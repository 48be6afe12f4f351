package access

import (
	"strings"
	"testing"
)

func TestPrincipalPermissions(t *testing.T) {
	local, ci := Principal{Kind: LocalWithoutToken}, Principal{Kind: TokenHolder, TokenName: "ci"}
	for required := Public; required <= ConnectAgent; required++ {
		if got, want := (Principal{}).HasPermission(required), required == Public; got != want {
			t.Errorf("a stranger and %s: %v", required, got)
		}
		if !local.HasPermission(required) || !ci.HasPermission(required) {
			t.Errorf("%s is refused", required)
		}
	}
	// What nobody has thought of is refused.
	for _, principal := range []Principal{{}, local, ci, {Kind: TokenHolder + 1, TokenName: "new"}} {
		if principal.HasPermission(0) || principal.Kind > TokenHolder && principal.HasPermission(View) {
			t.Errorf("%+v may do what nobody has allowed", principal)
		}
	}
}

func TestEveryPermissionHasName(t *testing.T) {
	seen := map[string]bool{}
	for p := Public; p <= ConnectAgent; p++ {
		if word := p.String(); seen[word] || strings.Contains(word, " ") {
			t.Errorf("%d is called %q", p, word)
		} else {
			seen[word] = true
		}
	}
}
