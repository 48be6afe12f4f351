package token

import (
	"crypto/rand"
	"crypto/sha256"
	"regexp"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/tokenid"
)

// Prefix starts every token that a cluster issues, so that secret scanners can recognize it. The
// token's kind and an underscore follow.
const Prefix = "orr_"

// KindAPI is the kind of a token that an administrator creates for an identity.
const KindAPI = "api"

// KindWatch is the kind of a token that reveals the progress of one job or run. It is never a bearer token.
const KindWatch = "watch"

// Generate returns a new token of the given kind, with at least 128 random bits.
func Generate(kind string) string { return Prefix + kind + "_" + strings.ToLower(rand.Text()) }

// IsIssued reports whether secret has the form of a token that a cluster issues.
func IsIssued(secret string) bool { return strings.HasPrefix(secret, Prefix) }

var issuedPattern = regexp.MustCompile(Prefix + `(api|session|agent|join|watch)_[a-z0-9]{26}`)

// AppearsIn reports whether text contains an issued token. Use it to keep a token that was pasted in
// place of a name from being stored.
func AppearsIn(text string) bool {
	return strings.Contains(text, Prefix) && issuedPattern.MatchString(text)
}

// Mask replaces each issued token in text with "(token)".
func Mask(text string) string { return issuedPattern.ReplaceAllLiteralString(text, "(token)") }

// HasKind reports whether secret has the form of an issued token of the given kind.
func HasKind(secret, kind string) bool { return strings.HasPrefix(secret, Prefix+kind+"_") }

// Hash returns the ID and the hash under which a cluster stores a token. The token is random, so a
// fast hash without a salt is enough.
func Hash(secret string) (id string, hash []byte) {
	sum := sha256.Sum256([]byte(secret))
	return tokenid.Of(sum[:]), sum[:]
}
