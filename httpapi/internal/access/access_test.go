package access

import (
	"strings"
	"testing"
)

func TestPrincipalPermissions(t *testing.T) {
	local, ci := Principal{Kind: Local}, Principal{Kind: Token, Name: "ci"}
	for need := Public; need <= Connect; need++ {
		if got, want := (Principal{}).May(need), need == Public; got != want {
			t.Errorf("a stranger and %s: %v", need, got)
		}
		if !local.May(need) || !ci.May(need) {
			t.Errorf("%s is refused", need)
		}
	}
	// What nobody has thought of is refused.
	for _, who := range []Principal{{}, local, ci, {Kind: Token + 1, Name: "new"}} {
		if who.May(0) || who.Kind > Token && who.May(View) {
			t.Errorf("%+v may do what nobody has allowed", who)
		}
	}
}

func TestEveryPermissionHasName(t *testing.T) {
	seen := map[string]bool{}
	for p := Public; p <= Connect; p++ {
		if word := p.String(); seen[word] || strings.Contains(word, " ") {
			t.Errorf("%d is called %q", p, word)
		} else {
			seen[word] = true
		}
	}
}
