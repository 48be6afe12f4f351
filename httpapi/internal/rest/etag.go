package rest

import (
	"errors"
	"fmt"
	"hash/crc32"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// ETagCRCTable is the CRC table for ETags.
var ETagCRCTable = crc32.MakeTable(crc32.Castagnoli)

// SetETagRevision makes WriteBody send an ETag that consists of the given revision and a checksum
// of the body.
//
// The checksum is needed because a body can change while its revision stays the same. If-None-Match
// is compared with the whole ETag, but If-Match is compared with only the revision.
func (x *Exchange) SetETagRevision(rev uint64) {
	x.etagRevision = rev
	x.hasETagRevision = true
}

// Write304IfETagMatches sets the ETag header for the given body. If the ETag matches the
// If-None-Match header, it responds with 304 and reports true.
func (x *Exchange) Write304IfETagMatches(body []byte) bool {
	tag := fmt.Sprintf(`"%d-%08x"`, x.etagRevision, crc32.Checksum(body, ETagCRCTable))
	x.Header().Set("ETag", tag)
	if x.Request.Method != http.MethodGet && x.Request.Method != http.MethodHead {
		return false
	}

	for _, line := range x.Request.Header["If-None-Match"] {
		for candidate := range strings.SplitSeq(line, ",") {
			candidate = strings.TrimPrefix(strings.TrimSpace(candidate), "W/")
			if candidate == tag || candidate == "*" {
				x.WriteHeader(http.StatusNotModified)
				return true
			}
		}
	}
	return false
}

var etagPattern = regexp.MustCompile(`^"(0|[1-9]\d*)(-[^"]+)?"$`)

// ParseETag returns the revision in an ETag and reports whether the ETag is well formed. The ETag
// may omit the checksum that normally follows the revision.
func ParseETag(tag string) (uint64, bool) {
	m := etagPattern.FindStringSubmatch(tag)
	if m == nil {
		return 0, false
	}
	rev, err := strconv.ParseUint(m[1], 10, 64)
	return rev, err == nil
}

// NotModifiedResponse documents the 304 response of a GET route.
func NotModifiedResponse() ResponseSpec {
	return ResponseSpec{Status: http.StatusNotModified, Doc: "The resource still matches the ETag in If-None-Match."}
}

var ifNoneMatchParam = Param{
	Name:    "If-None-Match",
	In:      "header",
	Doc:     "The ETag of a previous response. If the resource has not changed, the response is 304 with no body.",
	Example: `"7-1d2c3b4a"`,
}

// IfMatchParam documents the If-Match header of a conditional write.
var IfMatchParam = Param{
	Name:    "If-Match",
	In:      "header",
	Example: `"1234"`,
	Doc: "Apply the request only if the resource has this revision or version, taken from the ETag of an earlier response. * matches any revision. " +
		"Otherwise the response is 412, and its ETag has the current revision.",
}

// CreateOnlyParam lets a conditional write accept "If-None-Match: *".
var CreateOnlyParam = Param{
	Name: "If-None-Match",
	In:   "header",
	Doc:  "Set to * to create the resource only if it does not exist. Returns 412 if it exists.",
	Enum: []string{"*"},
}

var errInvalidIfMatch = InvalidHeader("If-Match", `must be * or a single ETag, such as "1234" (including the quotes)`)

// ParsePrecondition parses the If-Match and If-None-Match headers of a write (RFC 9110, section 13.1). It
// reports whether they name a revision, which may be zero.
func (x *Exchange) ParsePrecondition() (precondition command.Precondition, hasRevision bool, err error) {
	ifMatch, ifNoneMatch := x.Request.Header["If-Match"], x.Request.Header["If-None-Match"]
	precondition.MustExist = len(ifMatch) > 0
	precondition.MustNotExist = len(ifNoneMatch) > 0

	tag := strings.Join(slices.Concat(ifMatch, ifNoneMatch), ",")
	switch {
	case precondition.MustNotExist && !x.Route.HasParam("If-None-Match"):
		err = InvalidHeader("If-None-Match", "is not supported by this endpoint")
	case precondition.MustNotExist && precondition.MustExist:
		err = InvalidHeader("If-None-Match", "cannot be combined with If-Match")
	case tag == "*": // names no revision
	case precondition.MustNotExist:
		err = InvalidHeader("If-None-Match", "must be *, which applies the request only if the resource does not exist")
	case precondition.MustExist:
		precondition.ExpectedRev, hasRevision = ParseETag(tag)
		if !hasRevision {
			err = errInvalidIfMatch
		}
	}
	return precondition, hasRevision, err
}

// rejectPreconditions keeps a write from silently ignoring a condition that it cannot check.
func (x *Exchange) rejectPreconditions() error {
	for _, header := range []string{"If-Match", "If-None-Match"} {
		if len(x.Request.Header[header]) > 0 && !x.Route.HasParam(header) {
			return InvalidHeader(header, "is not supported by this endpoint")
		}
	}
	return nil
}

// readPrecondition sets x.Precondition for a conditional write. Other writes reject precondition headers that they do not list.
func (x *Exchange) readPrecondition() error {
	if x.Route.Method == http.MethodGet || x.Route.Permission == access.Public {
		return nil
	}
	if x.Route.Revision == nil {
		return x.rejectPreconditions()
	}

	precondition, hasRevision, err := x.ParsePrecondition()
	x.Precondition = precondition
	if hasRevision && precondition.ExpectedRev == 0 { // a command would take revision zero to mean any revision
		return errInvalidIfMatch
	}
	return err
}

// preconditionError converts err to a 412 if it shows that x.Precondition does not hold. A missing
// resource remains a 404, unless the route could have created it.
func (x *Exchange) preconditionError(err error) error {
	cause, ok := errors.AsType[*job.Error](err)
	if !ok || x.Committed || x.Precondition == (command.Precondition{}) {
		return err
	}

	rev := x.Route.Revision(x)
	isConflict := IsRevisionConflict(cause)
	couldCreate := x.Route.HasParam("If-None-Match")
	switch {
	case isConflict && x.Precondition.MustNotExist:
		cause = job.Errorf(job.Conflict, cause.Code, "%s already exists", x.Request.URL.Path).WithHint("omit If-None-Match to replace it")
	case isConflict && rev == 0:
		cause = job.Errorf(job.Conflict, cause.Code, "%s does not exist", x.Request.URL.Path).WithHint("omit If-Match to create it")
	case isConflict: // keep the command's own message
	case cause.Kind == job.NotFound && !x.Precondition.Holds(rev) && couldCreate:
		cause = x.describeNotFound(cause).WithHint("omit If-Match to create it")
	default:
		return err
	}

	return PreconditionFailed(cause, rev)
}

// PreconditionFailed returns a 412 error with the text of cause and the resource's current revision.
func PreconditionFailed(cause *job.Error, rev uint64) error {
	e := *cause
	e.Kind = job.Conflict
	e.Code = "precondition_failed"
	return &HTTPError{Cause: &e, StatusOverride: http.StatusPreconditionFailed, CurrentRevision: rev}
}
