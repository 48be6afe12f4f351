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
	Digest    string   `json:"digest" doc:"The artifact's identifier: sha256: followed by the SHA-256 hash of the content in lowercase hexadecimal."`
	Size      int64    `json:"size" doc:"The size of the content in bytes."`
	Name      string   `json:"name,omitempty" doc:"The label from the first upload, usually a file name. It does not have to be unique."`
	CreatedAt job.Time `json:"created_at" doc:"When the first upload finished."`
	CreatedBy string   `json:"created_by,omitempty" doc:"The name of the token that uploaded the artifact."`
	ExpiresAt job.Time `json:"expires_at" doc:"The earliest time at which retention deletes the artifact. The time is postponed while the artifact is referenced."`
}

// ArtifactList is one page of the artifacts in a namespace.
type ArtifactList struct {
	Artifacts  []Artifact `json:"artifacts" doc:"The artifacts, ordered by digest."`
	NextCursor string     `json:"next_cursor,omitempty" doc:"The cursor for the next page. Omitted on the last page."`
	UsedBytes  int64      `json:"used_bytes" doc:"The total size of the namespace's artifacts and unfinished uploads."`
	QuotaBytes int64      `json:"quota_bytes" doc:"The limit for used_bytes, from the artifact_quota setting."`
}
