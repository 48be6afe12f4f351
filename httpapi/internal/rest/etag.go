package rest

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/fsm/command"
)

// ETagCRCTable is the CRC table for ETags.
var ETagCRCTable = crc32.MakeTable(crc32.Castagnoli)

// SetETagRevision makes WriteBody send an ETag that consists of the given revision and a checksum
// of the body.
//
// The checksum is needed because a body can change while its revision stays the same. If-None-Match
// is compared with the whole ETag, but If-Match is compared with only the revision.
func (re *Response) SetETagRevision(rev uint64) { re.etagRevision, re.hasETagRevision = rev, true }

// Write304IfETagMatches sets the ETag header for the given body. If the ETag matches the
// If-None-Match header, it responds with 304 and reports true.
func (re *Response) Write304IfETagMatches(body []byte) bool {
	tag := fmt.Sprintf(`"%d-%08x"`, re.etagRevision, crc32.Checksum(body, ETagCRCTable))
	re.Header().Set("ETag", tag)
	for _, line := range re.IfNoneMatch {
		for one := range strings.SplitSeq(line, ",") {
			if one = strings.TrimPrefix(strings.TrimSpace(one), "W/"); one == tag || one == "*" {
				re.WriteHeader(http.StatusNotModified)
				return true
			}
		}
	}
	return false
}

// ParseETag returns the revision in an ETag and reports whether the ETag is well formed. The ETag
// may omit the checksum that normally follows the revision.
func ParseETag(tag string) (uint64, bool) {
	text, quoted := strings.CutPrefix(tag, `"`)
	text, closed := strings.CutSuffix(text, `"`)
	text, sum, long := strings.Cut(text, "-")
	rev, err := strconv.ParseUint(text, 10, 64)
	return rev, quoted && closed && err == nil && (!long || sum != "") && text == strconv.FormatUint(rev, 10)
}

// IfNoneMatchParam documents the If-None-Match header of a GET route.
func IfNoneMatchParam() Param {
	return Param{Name: "If-None-Match", In: "header", Kind: "string", Doc: "The ETag of a previous response. If the resource has not changed, the response is 304 with no body.", Example: `"7-1d2c3b4a"`}
}

// NotModifiedResponse documents the 304 response of a GET route.
func NotModifiedResponse() ResponseSpec {
	return ResponseSpec{Status: http.StatusNotModified, Doc: "The resource still matches the ETag in If-None-Match."}
}

// ReadPrecondition parses the If-Match and If-None-Match headers of a write (RFC 9110, section 13.1).
func ReadPrecondition(r *http.Request) (command.Precondition, error) {
	var c command.Precondition
	match, none := r.Header.Values("If-Match"), r.Header.Values("If-None-Match")
	switch {
	case len(match) > 0 && len(none) > 0:
		return c, InvalidHeader("If-None-Match", "cannot be combined with If-Match")
	case len(none) > 0:
		if c.MustNotExist = len(none) == 1 && strings.TrimSpace(none[0]) == "*"; !c.MustNotExist {
			return c, InvalidHeader("If-None-Match", "must be *, which applies the request only if the resource does not exist")
		}
	case len(match) > 0:
		text := strings.TrimSpace(match[0])
		if c.MustExist = len(match) == 1 && text == "*"; c.MustExist {
			return c, nil
		}
		rev, ok := ParseETag(text)
		if !ok || rev == 0 || len(match) > 1 {
			return c, InvalidHeader("If-Match", `must be * or a single ETag, such as "1234" (including the quotes)`)
		}
		c.ExpectedRev, c.MustExist = rev, true
	}
	return c, nil
}
