package token

import (
	"strings"

	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

const (
	// KindJoin is the kind of a token with which agents enroll. It is never a bearer token.
	KindJoin = "join"
	// KindAgent is the kind of the key that an agent generates when it enrolls.
	KindAgent = tokenid.AgentKeyKind
)

// Join holds the parts of a join token that are not secret. A join token has the form
// orr_join_RANDOM.NAMESPACE or orr_join_RANDOM.NAMESPACE.FINGERPRINT.
type Join struct {
	Namespace string
	// CAFingerprint is the hexadecimal SHA-256 hash of the certificate of the CA that issues the nodes'
	// HTTPS certificates. It is "" unless the cluster issues them itself.
	CAFingerprint string
}

// Generate returns a new join token.
func (j Join) Generate() string {
	return strings.TrimSuffix(Generate(KindJoin)+"."+j.Namespace+"."+j.CAFingerprint, ".")
}

// ParseJoin reports whether secret is a join token, and returns its parts.
func ParseJoin(secret string) (j Join, ok bool) {
	if !HasKind(secret, KindJoin) {
		return j, false
	}
	_, rest, _ := strings.Cut(secret, ".")
	j.Namespace, j.CAFingerprint, _ = strings.Cut(rest, ".")
	return j, true
}
