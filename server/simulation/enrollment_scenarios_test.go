package simulation

import (
	"fmt"
	"net/http"

	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

func changeEnrollmentByKey(s *scenarioRun) {
	const path = "/v1/enrollments/edge"
	withKey := "?key_id=" + tokenid.Of(agentKeyHash("edge"))
	wantNotFound := func(method, target string) {
		if w := s.send(operation{MethodOrAction: method, Path: target}); w.Code != http.StatusNotFound {
			s.t.Errorf("%s %s returned %d: %s, want 404", method, target, w.Code, w.Body)
		}
	}

	var joinToken struct{ Token string }
	s.call(operation{MethodOrAction: http.MethodPost, Path: "/v1/join-tokens", Body: encodeJSON(jsonObject{"require_approval": true})}, &joinToken)
	s.post("/v1/enrollments", jsonObject{"join_token": joinToken.Token, "agent": "edge", "key_hash": fmt.Sprintf("%x", agentKeyHash("edge"))})
	s.post(path+"/approve"+withKey, nil)
	s.post(path+"/revoke"+withKey, nil)
	s.request(http.MethodDelete, path+withKey, nil)

	wantNotFound(http.MethodPost, path+"/approve"+withKey)
	wantNotFound(http.MethodPost, path+"/revoke"+withKey)
	wantNotFound(http.MethodDelete, path+withKey)
}
