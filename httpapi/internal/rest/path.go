package rest

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// collection describes the path parameter that follows a segment such as "jobs".
type collection struct {
	noun string // with its article
	// checkName returns the problem with a name. It is nil if the resources have numeric IDs.
	checkName func(string) string
	// notFound, if set, is an error of the lower layers whose message does not name the resource.
	notFound *job.Error
}

func (c collection) hasNumericIDs() bool { return c.checkName == nil }

var collections = map[string]collection{
	"agents":       {"an agent", job.ValidateName, job.ErrAgentNotFound},
	"alerts":       {"an alert", job.ValidateName, nil},
	"artifacts":    {"an artifact", checkDigest, nil},
	"batches":      {"a batch", nil, job.ErrBatchNotFound},
	"channels":     {"a channel", job.ValidateChannelName, nil},
	"enrollments":  {"an agent", job.ValidateName, nil},
	"hooks":        {"a webhook", job.ValidateName, nil},
	"identities":   {"an identity", checkIdentityName, nil},
	"jobs":         {"a job", nil, job.ErrJobNotFound},
	"join-tokens":  {"a join token", job.ValidateName, nil},
	"limits":       {"a limit key", checkLimitKey, nil},
	"namespaces":   {"a namespace", model.ValidateNamespace, nil},
	"operations":   {"an operation", nil, job.ErrOperationNotFound},
	"queues":       {"a queue", job.ValidateName, job.ErrQueueNotFound},
	"runs":         {"a run", nil, nil},
	"schedules":    {"a schedule", job.ValidateName, job.ErrScheduleNotFound},
	"secrets":      {"a secret", job.ValidateSecretName, nil},
	"signals":      {"a signal", job.ValidateName, nil},
	"tokens":       {"a token", job.ValidateName, nil},
	"types":        {"a job type", job.ValidateName, nil},
	"watch-tokens": {"a watch token", job.ValidateName, nil},
	"workflows":    {"a workflow", job.ValidateName, nil},
}

func checkDigest(digest string) string {
	if !api.IsDigest(digest) {
		return "use sha256: followed by 64 lowercase hexadecimal digits"
	}
	return ""
}

// checkIdentityName checks only the length, so that it also accepts the reserved names of single sign-on and enrollment.
func checkIdentityName(name string) string {
	if len(name) > access.MaxNameBytes {
		return fmt.Sprintf("can be at most %d bytes long", access.MaxNameBytes)
	}
	return ""
}

func checkLimitKey(key string) string {
	if key == "system" {
		return "is reserved, because /v1/limits/system lists the fixed system limits; use another key"
	}
	if errs := model.ValidateLimit(&model.Limit{Key: key}); len(errs) > 0 {
		return errs[0].Detail
	}
	return ""
}

type pathParam struct {
	name, segment string
	collection
}

// pathParamsOf returns the parameters of a route's path that directly follow a collection, such as {id} in /v1/jobs/{id}.
func pathParamsOf(path string) (params []pathParam) {
	segments := strings.Split(path, "/")
	for i, next := range segments[1:] {
		if c, ok := collections[segments[i]]; ok && strings.HasPrefix(next, "{") {
			params = append(params, pathParam{name: strings.Trim(next, "{}"), segment: segments[i], collection: c})
		}
	}
	return params
}

// IsNumericID reports whether the named path parameter is a number.
func (rt *Route) IsNumericID(name string) bool {
	for _, p := range rt.pathParams {
		if p.name == name {
			return p.hasNumericIDs()
		}
	}
	return false
}

// ParsePath validates the path parameters that identify a resource, and sets x.ID and x.Name.
func (x *Exchange) ParsePath() error {
	for _, param := range x.Route.pathParams {
		text := x.Request.PathValue(param.name)
		if param.hasNumericIDs() {
			id, err := strconv.ParseUint(text, 10, 63)
			if err != nil || id == 0 {
				return BadRequest("invalid_id", "%q is not %s ID; IDs are positive integers such as 42", textutil.Excerpt(text), param.noun)
			}
			x.ID = job.ID(id)
			continue
		}

		problem := param.checkName(text)
		switch {
		case problem == "":
			x.Name = text
		case param.segment == "artifacts":
			return BadRequest("invalid_digest", "%q is not a digest; %s", textutil.Excerpt(text), problem)
		case param.segment == "secrets", param.segment == "channels": // do not echo the text, which may be a misplaced credential
			return BadRequest("invalid_name", "%s's name %s", param.noun, problem)
		default:
			return InvalidName(text, param.noun, problem)
		}
	}

	if !utf8.ValidString(x.Request.URL.Path) { // it could be mistaken for an encoded fact (see package fact)
		return BadRequest("invalid_name", "the URL's path must be valid UTF-8")
	}
	return nil
}

// InvalidName returns the error for an invalid name of a resource such as "a queue".
func InvalidName(name, noun, problem string) error {
	return BadRequest("invalid_name", "%q is not a valid name for %s: it %s", textutil.Excerpt(name), noun, problem)
}

// NameMissingResource adds the ID or name in the path to an error such as job.ErrJobNotFound.
func (x *Exchange) NameMissingResource(err error) error {
	if e, ok := errors.AsType[*job.Error](err); ok && e.Kind == job.NotFound {
		return x.describeNotFound(e)
	}
	return err
}

func (x *Exchange) describeNotFound(e *job.Error) *job.Error {
	for _, param := range x.Route.pathParams {
		if param.notFound != nil && e.Code == param.notFound.Code {
			_, noun, _ := strings.Cut(param.noun, " ") // drop the article
			e = new(*e)                                // copy the error, which may be a shared sentinel
			if param.hasNumericIDs() {
				e.Message = fmt.Sprintf("%s %d not found", noun, x.ID)
			} else {
				e.Message = fmt.Sprintf("%s %q not found", noun, x.Name)
			}
		}
	}
	return e
}
