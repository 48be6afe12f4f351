package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestEnrollmentChangeAppliesOnlyToTheGivenKey(t *testing.T) {
	withAPI(t, func(t *testing.T, a *testAPI) {
		join := a.createJoinToken("default", `{"max_uses":9,"require_approval":true}`).Secret
		var shown, current job.Enrollment
		a.enroll(join, "db", "first").wantStatus(200).decode(&shown)
		a.sendAll("POST /v1/enrollments/db/revoke ; DELETE /v1/enrollments/db")
		a.enroll(join, "db", "second").wantStatus(200).decode(&current)

		for _, request := range []string{"POST /v1/enrollments/db/approve", "POST /v1/enrollments/db/revoke", "DELETE /v1/enrollments/db"} {
			a.sendLine(request+"?key_id="+shown.KeyID).wantProblem(409, "enrollment_changed")
		}
		// A command can also arrive after the agent has enrolled again, although the handler's check had passed.
		for _, late := range []command.Command{
			&command.ApproveEnrollment{Agent: "db", KeyID: shown.KeyID},
			&command.RevokeEnrollment{Agent: "db", KeyID: shown.KeyID},
			&command.DeleteEnrollment{Agent: "db", KeyID: shown.KeyID},
		} {
			results, err := a.node.Propose(t.Context(), command.Item{Command: late})
			if err != nil || results[0].Err == nil || results[0].Err.Code != "enrollment_changed" {
				t.Fatalf("%s: got %+v and %v, want enrollment_changed", late.Kind(), results, err)
			}
		}
		a.useAgentKey("second").wantStatus(401)

		a.sendAll("POST /v1/enrollments/db/approve?key_id=" + current.KeyID)
		a.useAgentKey("second").wantStatus(200)
	})
}
