package admission

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// setUniqueDigest computes the uniqueness digest of s, so that the state machine does not have to
// parse the payload. It also checks that the payload is suitable for the job's "unique" and
// "collect" options, and returns any validation errors.
func setUniqueDigest(s *model.Spec) (fieldErrs []job.FieldError) {
	if s.Unique != nil {
		unique := *s.Unique
		unique.Digest, fieldErrs = uniqueDigest(s)
		s.Unique = &unique
	}

	if s.Collect != nil {
		// A collected payload is wrapped in an array, which adds two bytes and one level of
		// nesting.
		const maxBytes, maxDepth = job.MaxPayloadBytes - 2, job.MaxJSONDepth - 1
		if size := len(s.Payload); size > maxBytes {
			detail := fmt.Sprintf("is %d bytes; the limit for a collected payload is %d", size, maxBytes)
			fieldErrs = append(fieldErrs, job.FieldError{Pointer: "/payload", Detail: detail})
		}
		if depth := s.Payload.Depth(); depth > maxDepth {
			detail := fmt.Sprintf("is nested %d levels deep; the limit for a collected payload is %d", depth, maxDepth)
			fieldErrs = append(fieldErrs, job.FieldError{Pointer: "/payload", Detail: detail})
		}
	}
	return fieldErrs
}

// uniqueDigest returns the digest that identifies duplicates of a unique job. The digest is the
// first half of a SHA-256 hash. The input to the hash is the job type, followed by the fields in
// spec.Unique.By, sorted by name. JSON values are canonicalized first, but numbers keep their original
// spelling.
//
// Never change the format of this input. New digests are compared with the digests of stored jobs,
// and would no longer match.
func uniqueDigest(spec *model.Spec) (digest string, fieldErrs []job.FieldError) {
	fields := spec.Unique.By
	if len(fields) == 0 {
		fields = []string{"payload"}
	}

	h := sha256.New()
	hashNamedValue(h, "type", []byte(spec.Type))
	for _, name := range sliceutil.SortedSet(fields) {
		switch {
		case name == "payload" && spec.PayloadBytes != nil:
			hashNamedValue(h, "payload_bytes", spec.PayloadBytes)
		case name == "payload":
			hashNamedValue(h, name, jsonscan.Canonical(spec.Payload))
		case name == "queue":
			hashNamedValue(h, name, []byte(cmp.Or(spec.Queue, job.DefaultQueue)))
		case name == "tags":
			for _, tag := range sliceutil.SortedSet(spec.Tags) {
				hashNamedValue(h, name, []byte(tag))
			}
		case name == "metadata":
			for _, label := range spec.ApplicationMetadata() {
				hashNamedValue(h, "metadata."+label.Key, []byte(label.Value))
			}
		case name == "correlation_id":
			if spec.CorrelationID == "" {
				// Otherwise, all jobs without an ID would be duplicates of each other.
				fieldErrs = append(fieldErrs, job.FieldError{Pointer: "/correlation_id", Detail: "is empty, but unique.by lists it; set it, or remove it from unique.by"})
			}
			hashNamedValue(h, name, []byte(spec.CorrelationID))
		case strings.HasPrefix(name, "/"):
			value, ok := valueAtPointer(spec.Payload, name)
			if !ok {
				// Reject the job. Treating a missing field as empty or null would make all jobs
				// that lack the field duplicates of each other.
				fieldErrs = append(fieldErrs, job.FieldError{
					Pointer: "/unique/by/" + strconv.Itoa(slices.Index(fields, name)),
					Detail:  "is " + strconv.Quote(textutil.Excerpt(name)) + ", but the payload has no value at that path",
				})
			}
			hashNamedValue(h, name, jsonscan.Canonical(value))
		}
	}

	return base64.RawURLEncoding.EncodeToString(h.Sum(nil)[:16]), fieldErrs
}

// hashNamedValue writes name and value to h, each prefixed with its length.
func hashNamedValue(h hash.Hash, name string, value []byte) {
	var length [8]byte
	for _, part := range [][]byte{[]byte(name), value} {
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		_, _ = h.Write(length[:])
		_, _ = h.Write(part)
	}
}

// valueAtPointer returns the value at a JSON pointer (RFC 6901). raw must be valid JSON, and
// pointer must not be empty. If an object has duplicate field names, the last field is used.
func valueAtPointer(raw []byte, pointer string) (value []byte, ok bool) {
	value = jsonscan.Trim(raw)
	for name := range strings.SplitSeq(pointer[1:], "/") {
		name = strings.ReplaceAll(strings.ReplaceAll(name, "~1", "/"), "~0", "~")
		value, ok = childValue(value, name)
		if !ok {
			return nil, false
		}
	}
	return value, true
}

// childValue returns the named field of a JSON object, or the element of an array whose index is name.
func childValue(parent []byte, name string) (value []byte, ok bool) {
	if len(parent) == 0 {
		return nil, false
	}

	switch parent[0] {
	case '{':
		for key, field := range jsonscan.Fields(parent) {
			if key == name {
				value, ok = field, true
			}
		}
	case '[':
		for i, element := range jsonscan.Elements(parent) {
			if strconv.Itoa(i) == name {
				return element, true
			}
		}
	}
	return value, ok
}
