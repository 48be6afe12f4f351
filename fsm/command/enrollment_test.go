package command

import "github.com/orrery-io/orrery/internal/model"

var _ = registerSamples(
	&CreateJoinToken{Token: model.JoinToken{ID: "00", Hash: []byte{0}, MaxUses: 1, Grant: model.AgentGrant{Queues: []string{"q"}}}, ExpiresIn: 1},
	&RevokeJoinToken{ID: "00"},
	&EnrollAgent{Agent: "a", JoinTokenHash: []byte{0}, KeyHash: []byte{1}, Ephemeral: true, Address: "127.0.0.1"},
	&ApproveEnrollment{Agent: "a", KeyID: "00"},
	&RevokeEnrollment{Agent: "a", KeyID: "00"},
	&DeleteEnrollment{Agent: "a", KeyID: "00"},
	&PruneEnrollments{IDs: []string{"a"}},
)
