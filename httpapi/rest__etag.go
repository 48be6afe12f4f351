package httpapi

import (
	"fmt"
	"hash/crc32"
	"net/http"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/fsm/command"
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

func readPrecondition(r *http.Request) (command.Condition, error) {
	var c command.Condition
	match, none := r.Header.Values("If-Match"), r.Header.Values("If-None-Match")
	switch {
	case len(match) > 0 && len(none) > 0:
		return c, errInvalidHeader("If-None-Match", "cannot go with If-Match")
	case len(none) > 0:
		if c.Absent = len(none) == 1 && strings.TrimSpace(none[0]) == "*"; !c.Absent {
			return c, errInvalidHeader("If-None-Match", "must be *, which means: only when there is none yet")
		}
	case len(match) > 0:
		text := strings.TrimSpace(match[0])
		if c.Exists = len(match) == 1 && text == "*"; c.Exists {
			return c, nil
		}
		rev, ok := parseETag(text)
		if !ok || rev == 0 || len(match) > 1 {
			return c, errInvalidHeader("If-Match", `must be * or one revision as in an ETag, such as "1234" with its quotes`)
		}
		c.Rev, c.Exists = rev, true
	}
	return c, nil
}
