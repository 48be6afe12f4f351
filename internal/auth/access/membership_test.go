package access

import (
	"testing"

	"github.com/orrery-io/orrery/internal/model"
)

type identitiesByName map[string]*model.Identity

func (s identitiesByName) Identity(name string) *model.Identity { return s[name] }

func TestHasRoleOrGroup(t *testing.T) {
	store := identitiesByName{
		"ann":           {Groups: []string{"finance", "admin"}},
		"group:finance": {Roles: []model.RoleBinding{{Role: RoleApprover, Namespace: "default", Workflows: []string{"pay"}}}},
	}
	for _, c := range []struct {
		identity, name, workflow string
		want                     bool
	}{
		{"ann", "approver", "pay", true},
		{"ann", "approver", "deploy", false},
		{"ann", "finance", "pay", true},
		{"ann", "group:admin", "pay", true},
		{"ann", "admin", "pay", false},
		{"file:ci", "operator", "pay", true},
		{"file:ci", "finance", "pay", false},
	} {
		if got := Resolve(store, c.identity).HasRoleOrGroup(store, c.name, Target{Workflow: c.workflow}); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
