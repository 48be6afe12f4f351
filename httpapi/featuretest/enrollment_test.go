package featuretest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/token"
)

func (a *testAPI) createJoinToken(namespace, body string) *api.CreatedJoinToken {
	a.t.Helper()
	created := new(api.CreatedJoinToken)
	if err := json.Unmarshal(a.post("/v1/join-tokens?namespace="+namespace, body).wantStatus(201).body, created); err != nil {
		a.t.Fatal(err)
	}
	return created
}

func (a *testAPI) enroll(joinToken, id, key string) *testResponse {
	a.t.Helper()
	_, hash := token.Hash("orr_agent_" + key)
	return a.post("/v1/enrollments", fmt.Sprintf(`{"join_token":%q,"agent":%q,"key_hash":"%x","ephemeral":true}`, joinToken, id, hash))
}

func (a *testAPI) useAgentKey(key string) *testResponse {
	a.t.Helper()
	return a.get("/v1/auth/whoami", "Authorization", "Bearer orr_agent_"+key)
}

// addPendingEnrollment stores the join token 00 and the enrollment of the agent "new".
func (a *testAPI) addPendingEnrollment() {
	a.propose(&command.CreateJoinToken{Token: model.JoinToken{ID: "00", Hash: []byte{0}, MaxUses: 1, RequireApproval: true}, ExpiresIn: job.Hour})
	a.propose(&command.EnrollAgent{Agent: "new", JoinTokenHash: []byte{0}, KeyHash: []byte{1}})
}

func enrollmentReplayCases() []replayCase {
	const revoke = `POST /v1/enrollments/new/revoke`
	return []replayCase{
		{operation: "revokeJoinToken", request: `DELETE /v1/join-tokens/00`},
		{operation: "approveEnrollment", request: `POST /v1/enrollments/new/approve`, between: revoke},
		{operation: "revokeEnrollment", request: revoke, between: `DELETE /v1/enrollments/new`},
		{operation: "deleteEnrollment", before: revoke, request: `DELETE /v1/enrollments/new`},
	}
}

func TestJoinTokenLimits(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		join := a.createJoinToken("default", `{"max_uses":2}`).Secret
		a.get("/v1/auth/whoami", "Authorization", "Bearer "+join).wantProblem(401, "invalid_token")
		a.enroll(join+"x", "w1", "k1").wantProblem(401, "invalid_join_token")
		a.enroll(join, "w1", "k1").wantStatus(200)
		a.enroll(join, "w1", "k1").wantStatus(200)
		if body := string(a.useAgentKey("k1").wantStatus(200).body); !strings.Contains(body, "agent:default/w1") {
			t.Errorf("got %s, want the agent's identity", body)
		}
		a.enroll(join, "w1", "k2").wantProblem(403, "agent_id_taken")
		a.enroll(join, "w2", "k1").wantProblem(403, "key_in_use")
		a.addOfflineAgent("off")
		a.enroll(join, "off", "k2").wantProblem(403, "agent_id_taken")
		a.enroll(join, "w2", "k2").wantStatus(200)
		a.enroll(join, "w3", "k3").wantProblem(401, "invalid_join_token")

		a.post("/v1/join-tokens", `{"grant":{"ids":["a b"]}}`).wantStatus(400)
		web := a.createJoinToken("default", `{"grant":{"ids":["web-*"]}}`).Secret
		a.enroll(web, "db-1", "k4").wantProblem(403, "permission_denied")
		a.enroll(web, "web-1", "k4").wantStatus(200)

		revoked, expired := a.createJoinToken("default", `{}`), a.createJoinToken("default", `{}`)
		a.sendAll("DELETE /v1/join-tokens/" + revoked.ID)
		a.enroll(revoked.Secret, "w3", "k3").wantProblem(401, "invalid_join_token")
		time.Sleep(2 * time.Hour)
		a.enroll(expired.Secret, "w3", "k3").wantProblem(401, "invalid_join_token")
		a.enroll(join, "w1", "k1").wantStatus(200)
	})
}

func TestEnrollmentLifecycle(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		join := a.createJoinToken("default", `{"max_uses":9,"require_approval":true}`).Secret
		for _, id := range []string{"revoked", "deleted", "gone", "listed"} {
			a.enroll(join, id, id).wantStatus(200)
			a.useAgentKey(id).wantStatus(401)
			a.sendAll("POST /v1/enrollments/" + id + "/approve")
			a.useAgentKey(id).wantStatus(200)
		}
		a.sendLine("DELETE /v1/enrollments/revoked").wantProblem(409, "enrollment_active")
		a.sendAll("POST /v1/enrollments/revoked/revoke ; DELETE /v1/identities/agent:default%2Fdeleted")
		a.propose(&command.SetAgent{Agent: model.Agent{ID: "listed", Identity: "agent:default/listed", Status: job.AgentLost}})
		a.propose(&command.PruneEnrollments{IDs: a.machine.AbandonedEnrollments(job.TimeOf(time.Now().Add(time.Hour)))})
		a.useAgentKey("gone").wantStatus(401)
		a.useAgentKey("listed").wantStatus(200)
		for _, id := range []string{"revoked", "deleted"} {
			a.useAgentKey(id).wantStatus(401)
			a.enroll(join, id, id).wantProblem(403, "enrollment_revoked")
			a.enroll(join, id, "new key").wantProblem(403, "enrollment_revoked")
			a.enroll(join, "other", id).wantProblem(403, "enrollment_revoked")
			a.sendAll("DELETE /v1/enrollments/" + id)
			a.enroll(join, id, id).wantProblem(403, "enrollment_revoked")
			a.enroll(join, id, "new "+id).wantStatus(200)
		}

		a.propose(&command.LabelAgents{IDs: []string{"listed"}, Set: job.Labels{{Key: "env", Value: "prod"}}})
		a.sendAll("DELETE /v1/tokens/" + a.machine.Enrollment("listed").KeyID + " ; DELETE /v1/enrollments/listed")
		a.enroll(join, "listed", "listed").wantProblem(403, "enrollment_revoked")
		a.enroll(join, "listed", "successor").wantStatus(200)
		if row, err := a.machine.Agent("listed"); err != nil || len(row.ServerLabels) > 0 {
			t.Errorf("got agent %+v (%v), want it without the previous key's labels", row, err)
		}
	})
}

func TestEnrollmentIsConfinedToItsNamespace(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		a.sendAll("PUT /v1/namespaces/team")
		join := a.createJoinToken("team", `{"max_uses":9}`)
		a.enroll(strings.TrimSuffix(join.Secret, "team")+"default", "w", "k").wantProblem(401, "invalid_join_token")
		a.enroll(join.Secret, "w", "k").wantStatus(200)
		a.sendLine("DELETE /v1/join-tokens/" + join.ID).wantStatus(404)
		a.sendLine("POST /v1/enrollments/w/revoke").wantStatus(404)
		a.sendAll("DELETE /v1/namespaces/team ; PUT /v1/namespaces/team")
		a.useAgentKey("k").wantStatus(401)
		a.enroll(join.Secret, "w", "k").wantProblem(401, "invalid_join_token")
		if left := a.machine.Identities(); len(left) > 0 {
			t.Errorf("the identity %s outlived its namespace", left[0].Name)
		}
	})
}

func TestJoinTokenNeedsItsCreatorsRole(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		var join api.CreatedJoinToken
		if err := json.Unmarshal(a.post("/v1/join-tokens", `{"max_uses":9}`, a.signInAs("ann", "admin")...).wantStatus(201).body, &join); err != nil {
			t.Fatal(err)
		}
		a.enroll(join.Secret, "w1", "k1").wantStatus(200)
		a.signInAs("ann", "operator")
		a.enroll(join.Secret, "w2", "k2").wantProblem(401, "invalid_join_token")
		a.sendAll("DELETE /v1/identities/ann")
		a.signInAs("ann", "admin")
		a.enroll(join.Secret, "w2", "k2").wantProblem(401, "invalid_join_token")
		a.enroll(join.Secret, "w1", "k1").wantStatus(200)
	})
}
