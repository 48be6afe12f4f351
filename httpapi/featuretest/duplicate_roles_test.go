package featuretest

import (
	"strings"
	"testing"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestRoleIsHeldOnce(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		const roles = `[{"role":"viewer","namespace":"default","queues":["a","b"]},{"role":"viewer","namespace":"default","queues":["b","a"]},` +
			`{"role":"viewer","namespace":"default","types":["a","b"]}]`
		a.put("/v1/identities/ann", `{"roles":`+roles+`}`).wantStatus(201)
		if stored := a.cfg.Machine.Identity("ann").Roles; len(stored) != 2 {
			t.Errorf("got the stored roles %v, want one for the queues and one for the types", stored)
		}

		// Version 0.1.0 stored duplicates.
		viewer := model.RoleBinding{Role: "viewer", Namespace: "default"}
		a.propose(&command.SetIdentity{Name: "ann", Roles: []model.RoleBinding{viewer, viewer}})
		for _, path := range []string{"/v1/identities", "/v1/identities/ann"} {
			if body := string(a.get(path).wantStatus(200).body); strings.Count(body, `"viewer"`) != 1 {
				t.Errorf("%s returned %s, want the role once", path, body)
			}
		}
	})
}
