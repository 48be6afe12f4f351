package httpapi

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"strconv"
	"strings"
)

// An entity tag is the revision of what the answer shows, which If-Match is about, and a
// checksum of the answer, which If-None-Match is about: ticks, say, change a schedule's
// answer and not its revision.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// setRevision makes the answer carry an entity tag that begins with a revision.
func (w *response) setRevision(rev uint64) { w.revision, w.hasRevision = rev, true }

// writeNotModified sets the entity tag of body, and reports whether the client has it already:
// then the answer has been given.
func (w *response) writeNotModified(body []byte) bool {
	tag := fmt.Sprintf(`"%d-%08x"`, w.revision, crc32.Checksum(body, castagnoli))
	w.Header().Set("ETag", tag)
	for _, line := range w.ifNoneMatch {
		for one := range strings.SplitSeq(line, ",") {
			if one = strings.TrimPrefix(strings.TrimSpace(one), "W/"); one == tag || one == "*" {
				w.WriteHeader(http.StatusNotModified)
				return true
			}
		}
	}
	return false
}

// parseETag reads the revision from an entity tag as answers have it, or from one that
// is the revision alone.
func parseETag(tag string) (uint64, bool) {
	text, quoted := strings.CutPrefix(tag, `"`)
	text, closed := strings.CutSuffix(text, `"`)
	text, sum, long := strings.Cut(text, "-")
	rev, err := strconv.ParseUint(text, 10, 64)
	return rev, quoted && closed && err == nil && (!long || sum != "") && text == strconv.FormatUint(rev, 10)
}

func ifNoneMatchParam() param {
	return param{name: "If-None-Match", in: "header", kind: "string", doc: "The ETag of an answer that the client has: when nothing has changed the answer is 304, without a body.", example: `"7-1d2c3b4a"`}
}

// notModifiedResponse is the success of a GET with If-None-Match.
func notModifiedResponse() responseSpec {
	return responseSpec{status: http.StatusNotModified, doc: "The answer is the one that If-None-Match names."}
}
