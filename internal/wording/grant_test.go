package wording

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/internal/fact"
)

func TestDenialNamesTheNarrowestGrant(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ identity, permission, target, want string }{
		{"ci", "approve", fact.Target.Text("release", "", "", "shop"), "ci approver --namespace shop --workflow release`"},
		{"ci", "view", "job 7", "ci viewer --namespace NAME --type TYPE`"},
		{"ci", "view", "run 7", "ci viewer --namespace NAME --workflow WORKFLOW`"},
		{"oidc:o'brien@example.com", "admin", fact.AllNamespaces.Text(), `'oidc:o'\''brien@example.com' admin --all-namespaces`},
	} {
		if got := Error(fact.Denied.Reject(tt.identity, tt.permission, tt.target)).Hint; !strings.Contains(got, "identity grant "+tt.want) {
			t.Errorf("got the hint %q, want the grant %s", got, tt.want)
		}
	}
}
