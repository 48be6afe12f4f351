package cli

import (
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// requestToCommandRules translates API requests into the equivalent CLI commands. Nodes mention
// such requests in their hints and explanations. The rules are applied in order, so more specific
// patterns must come first.
var requestToCommandRules = []struct {
	request func() *regexp.Regexp
	command string
}{
	{lazyregexp.New(`GET /v1/jobs/(\d+)/explain`), "orrery job explain $1"},
	{lazyregexp.New(`GET /v1/jobs/(\d+)`), "orrery job show $1"},
	{lazyregexp.New(`POST /v1/jobs/(\d+)/signals/(\S+)`), "orrery job signal $1 $2"},
	{lazyregexp.New(`POST /v1/jobs/(\d+)/retry \{"use_recorded":true\}`), "orrery job retry $1 --use-recorded"},
	{lazyregexp.New(`POST /v1/jobs/(\d+)/cancel \{"force":true\}`), "orrery job cancel $1 --force"},
	{lazyregexp.New(`POST /v1/jobs/(\d+)/(retry|promote|resume|cancel)`), "orrery job $2 $1"},
	{lazyregexp.New(`PATCH /v1/jobs/(\d+) \{"pinned_version":"VERSION"\}`), "orrery job set $1 --pinned-version VERSION"},
	{lazyregexp.New(`GET /v1/jobs\?batch=(\d+)&state=([a-z_,]+)`), "orrery job ls --batch $1 --state $2"},
	{lazyregexp.New(`GET /v1/jobs\?state=([a-z_,]+)`), "orrery job ls --state $1"},
	{lazyregexp.New(`GET /v1/batches\?parent=(\d+)&state=([a-z_,]+)`), "orrery batch ls --parent $1 --state $2"},
	{lazyregexp.New(`POST /v1/batches/(\d+)/close`), "orrery batch close $1"},
	{lazyregexp.New(`POST /v1/(queue|type|schedule)s/(\S+)/resume`), "orrery $1 resume $2"},
	{lazyregexp.New(`POST /v1/cluster/resume`), "orrery cluster resume"},
	{lazyregexp.New(`PATCH /v1/limits/(\S+) \{"(concurrency|weight)":N\}`), "orrery limit set $1 --$2 N"},
	{lazyregexp.New(`PATCH /v1/limits/(\S+) \{"rate":\{"n":N,"per":"(\w+)"\}\}`), "orrery limit set $1 --rate N/$2"},
	{lazyregexp.New(`PUT /v1/limits/KEY`), "orrery limit set KEY"},
	{lazyregexp.New(`PATCH /v1/agents/(\S+)/twin/desired`), "orrery twin set $1 FIELD=VALUE"},
	{lazyregexp.New(`PUT /v1/namespaces/(\S+[^\s,])`), "orrery namespace create $1"},
	{lazyregexp.New(`PATCH /v1/settings`), "orrery settings set"},
	{lazyregexp.New(`GET /v1/cluster`), "orrery cluster status"},
	{lazyregexp.New(`POST /v1/agents/(\S+)/(uncordon|shutdown)`), "orrery agent $2 $1"},
	{lazyregexp.New(`POST /v1/agents/(\S+)/restart \{"now":true\}`), "orrery agent restart $1 --now"},
	{lazyregexp.New(`GET /v1/agents`), "orrery agent ls"},
	{lazyregexp.New(`GET /v1/runs/(\d+)/explain`), "orrery run explain $1"},
	{lazyregexp.New(`POST /v1/runs/(\d+)/terminate`), "orrery run terminate $1"},
	{lazyregexp.New(`GET /v1/batches`), "orrery batch ls"},
	{lazyregexp.New(`GET /v1/(job|queue|type|schedule|operation|limit|workflow)s`), "orrery $1 ls"},
}

// retryFromRequest needs more than a rule, because a step name can contain any character.
var retryFromRequest = lazyregexp.New(`POST /v1/jobs/(\d+)/retry \{"(from|only)":("(?:[^"\\]|\\.)*")\}`)

func retryFromCommand(request string) string {
	match := retryFromRequest().FindStringSubmatch(request)
	step, err := strconv.Unquote(match[3])
	if err != nil {
		step = "STEP"
	}
	return "`orrery job retry " + match[1] + " --" + match[2] + " " + quoteForShell(step) + "`"
}

// rewriteRequestsAsCommands replaces the API requests in text with the equivalent commands.
func rewriteRequestsAsCommands(text string) string {
	if !strings.Contains(text, " /v1/") {
		return text
	}
	text = retryFromRequest().ReplaceAllStringFunc(text, retryFromCommand)
	for _, x := range requestToCommandRules {
		text = x.request().ReplaceAllStringFunc(text, func(request string) string {
			command := x.request().ReplaceAllString(request, x.command)
			if plain, err := url.PathUnescape(command); err == nil {
				command = plain // the request's path may contain a percent-encoded limit key; show the key decoded
			}
			return "`" + command + "`"
		})
	}
	return text
}

// rewriteHintForCLI replaces API requests in text with the equivalent commands. If the user passed
// --namespace, it also adds that flag to the commands that operate on a namespace.
func (a *app) rewriteHintForCLI(text string) string {
	text = rewriteRequestsAsCommands(text)
	if a.namespaceFlag == "" {
		return text
	}
	var pairs []string
	for _, name := range []string{"job", "batch", "schedule", "queue", "type", "dead", "operation", "limit", "agent", "workflow", "run", "rollout"} {
		pairs = append(pairs, "`orrery "+name+" ", "`orrery --namespace "+a.namespaceFlag+" "+name+" ")
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
