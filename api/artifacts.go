package api

import (
	"encoding/hex"
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// DigestPrefix starts every artifact digest. It is followed by the SHA-256 hash of the content, as
// 64 lowercase hexadecimal digits.
const DigestPrefix = "sha256:"

// DigestLength is the length of an artifact digest in bytes.
const DigestLength = len(DigestPrefix) + 64

// FormatDigest returns the artifact digest for a SHA-256 hash.
func FormatDigest(sum []byte) string { return DigestPrefix + hex.EncodeToString(sum) }

// IsDigest reports whether s is a well-formed artifact digest.
func IsDigest(s string) bool {
	digits, ok := strings.CutPrefix(s, DigestPrefix)
	return ok && len(s) == DigestLength && strings.Trim(digits, "0123456789abcdef") == ""
}

// Artifact describes a file that is stored in the cluster.
type Artifact struct {
	// Digest is the artifact's identifier: sha256: followed by the SHA-256 hash of the content in lowercase
	// hexadecimal.
	Digest string `json:"digest"`
	// Size is the size of the content in bytes.
	Size int64 `json:"size"`
	// Name is the label from the first upload, usually a file name. It does not have to be unique.
	Name string `json:"name,omitempty"`
	// CreatedAt is when the first upload finished.
	CreatedAt job.Time `json:"created_at"`
	// CreatedBy is the name of the token that uploaded the artifact.
	CreatedBy string `json:"created_by,omitempty"`
	// ExpiresAt is the earliest time at which retention deletes the artifact. The time is postponed while the
	// artifact is referenced.
	ExpiresAt job.Time `json:"expires_at"`
}

// ArtifactList is one page of the artifacts in a namespace.
type ArtifactList struct {
	// Artifacts holds the artifacts, ordered by digest.
	Artifacts []Artifact `json:"artifacts"`
	// NextCursor is the cursor for the next page. Omitted on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
	// UsedBytes is the total size of the namespace's artifacts and unfinished uploads.
	UsedBytes int64 `json:"used_bytes"`
	// QuotaBytes is the limit for used_bytes, from the artifact_quota setting.
	QuotaBytes int64 `json:"quota_bytes"`
}
