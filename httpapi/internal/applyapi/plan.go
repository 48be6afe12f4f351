package applyapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/rogpeppe/go-internal/diff"
	"go.yaml.in/yaml/v3"
)

// plan is the list of changes for one request.
type plan struct {
	request          *api.ApplyRequest
	caller           *rest.Exchange
	cluster, sandbox *Target
	task             *task
	asViewer         bool // see viewer.go

	set       string // NAMESPACE/NAME, or "" if the request names no set
	changes   []*change
	unchanged int
	warnings  []string
	problems  problems
	denied    bool // whether any problem is a missing permission

	// resultBytes is the encoded size of the changes. next reserves memory for them.
	resultBytes, reservedResultBytes int
}

type change struct {
	ref
	action   string
	steps    []step
	diff     string
	warnings []string
}

func (t *Target) owner(r ref) string {
	return t.Machine.ResourceOwner(r.kind.String(), r.namespace, r.name)
}

// build makes every change in the sandbox. It returns an error unless all of them succeed.
func (p *plan) build(ctx context.Context) error {
	if p.request.Set != "" {
		p.set = cmp.Or(p.caller.Namespace, job.DefaultNamespace) + "/" + p.request.Set
	}
	if err := p.checkMayUseSet(); err != nil {
		return err
	}

	documents, err := p.parseFiles(ctx)
	if err != nil {
		return err
	}
	onlyCompares := p.request.DryRun && !p.request.Prune
	// A wrong path or a failed generator must not prune a whole set.
	if len(documents)+len(p.problems) == 0 && !onlyCompares {
		return rest.BadRequest("invalid_value", "the files define no resources")
	}
	if p.asViewer {
		documents, err = p.viewableDocuments(documents)
		if err != nil {
			return err
		}
	}

	for _, d := range documents {
		if err := p.next(ctx); err != nil {
			return err
		}
		if err := p.report(d.ref, d.locateError, p.put(ctx, d)); err != nil {
			return err
		}
		d.unload()
	}

	if len(p.problems) == 0 {
		p.checkRetentionOrder()
	}
	if err := p.warnAboutMissingReferences(ctx); err != nil {
		return err
	}
	if p.request.Prune && len(p.problems) == 0 {
		if err := p.prune(ctx, documents); err != nil {
			return err
		}
	}

	p.warnAboutDuplicateCommands(documents)
	p.warnAboutUnusedChannels()
	return p.problemsError()
}

// next prepares the plan to work on another resource. It returns an error if planning must stop.
func (p *plan) next(ctx context.Context) error {
	if len(p.problems) == maxProblems {
		return p.problemsError()
	}

	unreserved := p.resultBytes - p.reservedResultBytes
	p.reservedResultBytes = p.resultBytes
	if err := p.task.reserve(unreserved); err != nil {
		return err
	}
	return ctx.Err()
}

// report records err if it is a rejection of the resource. It returns an error if planning must stop.
func (p *plan) report(r ref, locate func(job.FieldError) string, err error) error {
	problem, ok := rest.ProblemFromError(err)
	if !ok || problem.Status >= http.StatusInternalServerError || errors.Is(err, rest.ErrNoMemory) {
		return err
	}

	p.denied = p.denied || problem.Status == http.StatusForbidden
	for _, fieldErr := range problem.Errors {
		message := rest.FormatFieldError(fieldErr)
		if fieldErr.Line > 0 {
			message = fieldErr.Message
		}
		p.problems.add(locate(fieldErr), fmt.Sprintf("%s: %s", r, message))
	}
	if len(problem.Errors) == 0 {
		hint := p.hintText(r, job.Advice{Text: problem.Hint, Parts: problem.HintParts})
		if problem.Code == "namespace_not_found" {
			hint = `define it in a document with "kind: namespace"`
		}
		p.problems.add(locate(job.FieldError{}), strings.TrimSuffix(fmt.Sprintf("%s: %s; %s", r, problem.Detail, hint), "; "))
	}

	if errors.Is(err, errLockout) { // every later request would be denied
		return p.problemsError()
	}
	return nil
}

// hintText returns a hint whose commands name the resource's namespace, which may differ from the caller's.
func (p *plan) hintText(r ref, hint job.Advice) string {
	if r.namespace == "" && p.caller.Namespace == "" {
		return hint.Text
	}
	return hint.MentionsIn(r.namespace).Render(func(action job.Action) string {
		if action.Namespace == "" {
			action = action.In(r.namespace)
		}
		return action.AsCommand().Text
	})
}

// matchesExport reports whether the document only repeats what is stored. Such a document is not
// validated again, because it may refer to a resource that has since been changed or deleted.
func (p *plan) matchesExport(ctx context.Context, d *document) (bool, error) {
	if !p.mayInspect(d.ref) { // a narrower role may not learn what is stored
		return false, nil
	}

	machine := p.sandbox.Machine
	if p.asViewer { // an export depends on the real identities
		machine = p.cluster.Machine
	}
	exported, err := exportedFields(ctx, machine, d.ref)
	if !sameFields(exported, d.fields) {
		return false, err
	}

	affected, err := p.dependsOnChange(ctx, d.ref)
	return !affected, err
}

// put adds the change, if any, that makes the resource match its document.
func (p *plan) put(ctx context.Context, d *document) error {
	if err := p.checkMayJoinSet(d.ref); err != nil {
		return err
	}

	d.load()
	matches, err := p.matchesExport(ctx, d)
	switch owner := p.sandbox.owner(d.ref); {
	case err != nil:
		return err
	case matches && (p.set == "" || owner == p.set):
		p.unchanged++
		return nil
	}
	return p.save(ctx, d)
}

// save saves a document in the sandbox, and compares the resource with its earlier definition.
func (p *plan) save(ctx context.Context, d *document) (err error) {
	machine := p.sandbox.Machine
	c := &change{ref: d.ref, action: api.ResourceUpdate}
	c.steps, err = d.putSteps(d.fields)
	if err != nil {
		return err
	}
	if d.source != "" {
		c.steps[0].Body = []byte(d.source)
	}
	if d.kind == kindWorkflow { // free the nodes, because the workflow is parsed three more times
		d.root = nil
		d.fields = compact(d.fields)
	}

	before, ranAs, err := definitionOf(ctx, machine, d)
	if err != nil {
		return err
	}
	orphaned := before != nil && p.isOrphaned(ranAs)
	if orphaned && d.kind == kindSchedule {
		// Saving an identical schedule keeps its author, so first save it with the caller in run_as.
		first, _ := d.putSteps(withDefault(d.fields, runAsField, stringNode(p.caller.Principal.Name))) // cannot fail for a schedule
		c.steps = append(first, c.steps...)
	}

	owner := p.sandbox.owner(d.ref)
	oldEntry := crontabEntry(machine, d.ref)
	// This checks the caller's permission, so it precedes every error that describes the resource.
	if err := p.perform(ctx, p.sandbox, c); err != nil {
		return err
	}

	if err := p.checkMayTakeOver(d.ref, owner); err != nil {
		return err
	}
	if entry := crontabEntry(machine, d.ref); before != nil && entry != "" && entry != oldEntry {
		return errImportedNameInUse(d.ref)
	}
	if name := omittedRetention(before, d.fields); name != "" {
		return conflictf("omitting %s would reset it, which can delete stored data; add its current value, or set it to null to reset it", name)
	}

	after, willRunAs, err := definitionOf(ctx, machine, d)
	if err != nil {
		return err
	}
	same := sameFields(before, after)
	if before != nil && ranAs.Name != willRunAs.Name {
		same = same && !orphaned
		c.warnings = append(c.warnings, fmt.Sprintf("%s will run as %s instead of %s",
			d.ref, p.describeNewIdentity(willRunAs), describeIdentity(ranAs)))
	}

	switch {
	case same && owner == p.sandbox.owner(d.ref):
		p.unchanged++
		return nil
	case same:
		c.action = api.ResourceAdopt
		c.steps = nil
		c.warnings = nil
	case before == nil && !d.isImplicit():
		c.action = api.ResourceCreate
	}
	c.warnings = append(c.warnings, p.alertCoverageWarnings(c)...)
	p.add(c, before, after)
	return nil
}

// checkMayTakeOver rejects moving a resource from another set, unless the request allows that.
func (p *plan) checkMayTakeOver(r ref, owner string) error {
	inOtherSet := owner != "" && owner != p.set
	if !inOtherSet || p.set == "" || p.request.TakeOver {
		return nil
	}

	takeOver := job.Mention("apply -f FILE --set " + p.request.Set + " --take-over").MentionsIn(p.caller.Namespace)
	export := job.Mention("export").MentionsIn(r.namespace)
	return conflictf("the set %s manages it; use another name, or move it with %s "+
		"(if you have no file, copy only this definition from %s)", p.describeSet(owner), takeOver, export)
}

func conflictf(format string, args ...any) error {
	return job.Errorf(job.Conflict, "resource_conflict", format, args...)
}

func sameFields(a, b *yaml.Node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return bytes.Equal(yamldoc.AppendJSON(nil, a), yamldoc.AppendJSON(nil, b))
}

func (p *plan) add(c *change, before, after *yaml.Node) {
	p.resultBytes += changeOverheadBytes + len(c.name) + escapedSize(strings.Join(c.warnings, ""))
	p.changes = append(p.changes, c)
	if !p.request.DryRun {
		return
	}

	if p.resultBytes > maxDiffBytes {
		c.warnings = append(c.warnings, "the diff is omitted because the response is too large")
		return
	}
	if isLarge(before) || isLarge(after) {
		c.warnings = append(c.warnings, "the diff is omitted because the resource is too large")
		return
	}

	format := func(n *yaml.Node) []byte {
		if n == nil {
			return nil
		}
		return encodeYAML(parseJSON(yamldoc.AppendJSON(nil, n))) // drops comments and styles
	}
	unified := diff.Diff("cluster", format(before), "files", format(after))
	_, c.diff, _ = strings.Cut(string(unified), "+++ files\n")
	p.resultBytes += escapedSize(c.diff)
}

var errLockout = job.Errorf(job.Conflict, "lockout", "this change would remove your own admin role").
	WithHint("apply it as another administrator")

// perform makes a change in the sandbox or the cluster, and then records the resource's owner.
func (p *plan) perform(ctx context.Context, target *Target, c *change) error {
	for _, s := range c.steps {
		body, err := target.Send(ctx, p.caller, s.Request)
		if e, ok := errors.AsType[*rest.HTTPError](err); ok && s.pointer != "" && len(e.FieldErrors) > 0 {
			parent := rest.FieldPath{ParentPointer: s.pointer}
			return rest.InvalidFields(e.Cause.Code, rest.PrefixFieldErrorPointers(parent, e.FieldErrors))
		}
		if err != nil && !errors.Is(err, job.ErrQueueNotFound) { // an unused queue has no retention policy to remove
			return err
		}

		var response struct {
			Warnings []string `json:"warnings"`
		}
		if json.Unmarshal(body, &response) == nil {
			c.warnings = response.Warnings
		}
	}

	if c.kind == kindIdentity && !access.Resolve(target.Machine, p.caller.Principal.Name).Can(access.Admin, access.Cluster()) {
		return errLockout
	}

	owner := p.set
	if c.action == api.ResourceDelete {
		owner = ""
	}
	if p.set == "" || target.owner(c.ref) == owner {
		return nil
	}
	return target.Propose(ctx, p.caller, c.scope(), &command.SetResourceOwner{
		ResourceKind: c.kind.String(),
		Name:         c.name,
		Set:          owner,
	})
}

// changeTimeout limits the time for the writes of one change.
const changeTimeout = 30 * time.Second

// execute makes the changes in the cluster, and stops at the first error.
func (p *plan) execute(ctx context.Context) error {
	for i, c := range p.changes {
		var err error
		if c.action == api.ResourceDelete {
			err = p.checkPrunable(ctx, p.cluster, c.ref) // the cluster may have changed since the dry run
		}
		err = cmp.Or(err, context.Cause(ctx))
		if err == nil {
			// Finish the change even if the client disconnects, or the resource could be left outside its set.
			changeCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeTimeout)
			err = p.perform(changeCtx, p.cluster, c)
			cancel()
		}

		if cause, ok := errors.AsType[*job.Error](err); ok {
			stopped := *cause
			stopped.Message = fmt.Sprintf("stopped after %d of %d changes (it is safe to apply the files again): %s %s: %s",
				i, len(p.changes), c.action, c.ref, stopped.Message)
			return &stopped
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (p *plan) result() *api.ApplyResult {
	result := &api.ApplyResult{Changes: []api.ResourceChange{}, Unchanged: p.unchanged, Warnings: p.warnings}
	for _, c := range p.changes {
		result.Changes = append(result.Changes, api.ResourceChange{
			Action:    c.action,
			Kind:      c.kind.String(),
			Namespace: c.namespace,
			Name:      c.name,
			Diff:      c.diff,
			Warnings:  c.warnings,
		})
	}
	return result
}
