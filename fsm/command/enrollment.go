package command

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

//go:generate go run ../../internal/cmd/msgpgen enrollment.go

//msgp:limit arrays:100000 maps:100000 marshal:true
//msgp:replace job.Duration with:int64

// CreateJoinToken stores the hash of a new join token in the item's namespace. It also deletes all
// expired join tokens. It is safe to repeat.
type CreateJoinToken struct {
	Token model.JoinToken `msg:"t"`
	// ExpiresIn sets the token's expiry relative to the time of the log entry.
	ExpiresIn job.Duration `msg:"x"`
}

// Kind implements Command.
func (*CreateJoinToken) Kind() Kind { return KindCreateJoinToken }

// RevokeJoinToken deletes a join token. The agents that enrolled with it stay enrolled.
type RevokeJoinToken struct {
	ID string `msg:"i"`
}

// Kind implements Command.
func (*RevokeJoinToken) Kind() Kind { return KindRevokeJoinToken }

// EnrollAgent uses a join token to bind an agent ID to a key. It is safe to repeat.
type EnrollAgent struct {
	Agent         string `msg:"a"`
	JoinTokenHash []byte `msg:"j,omitempty,limit=67108864"`
	KeyHash       []byte `msg:"k,omitempty,limit=67108864"`
	Ephemeral     bool   `msg:"e,omitempty"`
	Address       string `msg:"d,omitempty"`
}

// Kind implements Command.
func (*EnrollAgent) Kind() Kind { return KindEnrollAgent }

// ApproveEnrollment creates the identity of a pending agent.
type ApproveEnrollment struct {
	Agent string `msg:"a"`
	// KeyID, if set, makes the command fail if the agent is enrolled with another key.
	KeyID string `msg:"k,omitempty"`
}

// MinSchemaVersion implements VersionGated.
func (c *ApproveEnrollment) MinSchemaVersion() int { return keyCheckVersion(c.KeyID) }

// Kind implements Command.
func (*ApproveEnrollment) Kind() Kind { return KindApproveEnrollment }

// RevokeEnrollment deletes an agent's identity and key. The enrollment remains, so that the agent
// cannot enroll again.
type RevokeEnrollment struct {
	Agent string `msg:"a"`
	// KeyID, if set, makes the command fail if the agent is enrolled with another key.
	KeyID string `msg:"k,omitempty"`
}

// MinSchemaVersion implements VersionGated.
func (c *RevokeEnrollment) MinSchemaVersion() int { return keyCheckVersion(c.KeyID) }

// Kind implements Command.
func (*RevokeEnrollment) Kind() Kind { return KindRevokeEnrollment }

// DeleteEnrollment deletes a revoked enrollment, which frees its agent ID.
type DeleteEnrollment struct {
	Agent string `msg:"a"`
	// KeyID, if set, makes the command fail if the agent is enrolled with another key.
	KeyID string `msg:"k,omitempty"`
}

// MinSchemaVersion implements VersionGated.
func (c *DeleteEnrollment) MinSchemaVersion() int { return keyCheckVersion(c.KeyID) }

// Kind implements Command.
func (*DeleteEnrollment) Kind() Kind { return KindDeleteEnrollment }

func keyCheckVersion(keyID string) int {
	if keyID != "" {
		return gate.EnrollmentKeys
	}
	return 0
}

// PruneEnrollments deletes ephemeral enrollments with their identities. It skips those that were
// revoked or whose agents have a record.
type PruneEnrollments struct {
	// IDs holds the keys of the agents.
	IDs []string `msg:"i"`
}

// Kind implements Command.
func (*PruneEnrollments) Kind() Kind { return KindPruneEnrollments }
