package featuretest

import (
	"testing"

	"github.com/orrery-io/orrery/api/job"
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
		a.useAgentKey("second").wantStatus(401)

		a.sendAll("POST /v1/enrollments/db/approve?key_id=" + current.KeyID)
		a.useAgentKey("second").wantStatus(200)
	})
}
