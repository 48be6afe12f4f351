package applyapi

import (
	"bytes"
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
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/text/yamldoc"
	"github.com/rogpeppe/go-internal/diff"
	"go.yaml.in/yaml/v3"
)

// plan is the list of changes for one request. build finds the changes by applying the documents to a
// sandbox, and execute repeats them in the cluster.
type plan struct {
	request          *api.ApplyRequest
	caller           *rest.Exchange
	cluster, sandbox *Target
	task             *task
	asViewer         bool // see viewer.go

	// selectedNamespace is the namespace that the request names, which may be "default", or "" if it names none.
	selectedNamespace string
	// set is the NAMESPACE/NAME of the request's set, or "" if it names none. A set owns the resources that
	// were applied with it, and pruning deletes those that its files no longer define.
	set string

	changes   []*change
	unchanged int
	warnings  []string
	problems  problems
	denied    bool // whether any problem is a missing permission

	// resultBytes is the encoded size of the changes. checkLimits reserves memory for them.
	resultBytes, reservedResultBytes int
}

// change is one action on a resource, with the API requests that perform it.
type change struct {
	ref
	action   string
	steps    []step
	diff     string
	warnings []string
}

// owner returns the set that manages a resource, or "".
func (t *Target) owner(r ref) string {
	return t.Machine.ResourceOwner(r.kind.String(), r.namespace, r.name)
}

// build makes every change in the sandbox. It returns an error unless all of them succeed.
func (p *plan) build(ctx context.Context) error {
	if p.request.Set != "" {
		p.set = model.NamespaceName(p.caller.Namespace) + "/" + p.request.Set
	}
	if err := p.checkMayUseSet(); err != nil {
		return err
	}

	documents, err := p.parseFiles(ctx)
	if err != nil {
		return err
	}
	isEmpty := len(documents) == 0 && len(p.problems) == 0
	onlyCompares := p.request.DryRun && !p.request.Prune
	if isEmpty && !onlyCompares { // a wrong path or a failed generator must not prune a whole set
		return rest.BadRequest("invalid_value", "the files define no resources")
	}
	if p.asViewer {
		documents, err = p.viewableDocuments(documents)
		if err != nil {
			return err
		}
	}

	for _, d := range documents {
		if err := p.checkLimits(ctx); err != nil {
			return err
		}
		putErr := p.put(ctx, d)
		if err := p.recordRejection(d.ref, d.locateError, putErr); err != nil {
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

// checkLimits returns an error if the plan has too many problems, or has run out of memory or time. It
// reserves the memory for the changes that were added since the last call.
func (p *plan) checkLimits(ctx context.Context) error {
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

// recordRejection adds err to the problems if it is a rejection of the resource. It returns an error if
// planning must stop.
func (p *plan) recordRejection(r ref, locate func(job.FieldError) string, err error) error {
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
		message := strings.TrimSuffix(fmt.Sprintf("%s: %s; %s", r, problem.Detail, hint), "; ")
		p.problems.add(locate(job.FieldError{}), message)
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

// matchesExport reports whether the document only repeats what is stored, and the plan changes nothing
// that the resource depends on. Such a document is not validated again, because it may refer to a
// resource that has since been changed or deleted.
func (p *plan) matchesExport(ctx context.Context, d *document) (bool, error) {
	if !p.mayInspect(d.ref) { // a match would reveal the stored definition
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
	if err != nil {
		return err
	}

	staysInSet := p.set == "" || p.sandbox.owner(d.ref) == p.set
	if matches && staysInSet {
		p.unchanged++
		return nil
	}
	return p.save(ctx, d)
}

// save saves a document in the sandbox, and compares the resource with its earlier definition. The
// resource is then either counted as unchanged, or added to the plan as created, updated or adopted. An
// adopted resource keeps its definition and only moves into the request's set.
func (p *plan) save(ctx context.Context, d *document) error {
	steps, err := d.saveSteps()
	if err != nil {
		return err
	}
	before, ranAs, err := definitionOf(ctx, p.sandbox.Machine, d)
	if err != nil {
		return err
	}
	oldOwner := p.sandbox.owner(d.ref)

	// A resource is orphaned if the identity that it ran as has no roles left, or if it was saved
	// without a token. The caller then takes it over, even if its definition stays the same.
	orphaned := before != nil && p.isOrphaned(ranAs)
	if orphaned && d.kind == kindSchedule {
		// Saving an identical schedule keeps its author, so it would stay orphaned. Force a change by
		// first saving it with the caller in run_as, and then saving the document as written.
		asCaller := withDefault(d.fields, runAsField, stringNode(p.caller.Principal.Name))
		first, _ := d.putSteps(asCaller) // cannot fail for a schedule
		steps = append(first, steps...)
	}

	c := &change{ref: d.ref, action: api.ResourceUpdate, steps: steps}
	if err := p.tryInSandbox(ctx, c, before, d.fields); err != nil {
		return err
	}
	after, willRunAs, err := definitionOf(ctx, p.sandbox.Machine, d)
	if err != nil {
		return err
	}

	sameDefinition := sameFields(before, after)
	if before != nil && ranAs.Name != willRunAs.Name {
		sameDefinition = sameDefinition && !orphaned
		c.warnings = append(c.warnings, fmt.Sprintf("%s will run as %s instead of %s",
			d.ref, p.describeNewIdentity(willRunAs), describeIdentity(ranAs)))
	}

	switch {
	case sameDefinition && oldOwner == p.sandbox.owner(d.ref):
		p.unchanged++
		return nil
	case sameDefinition: // only its set changes
		c = &change{ref: d.ref, action: api.ResourceAdopt}
	case before == nil && !d.isImplicit():
		c.action = api.ResourceCreate
	}
	c.warnings = append(c.warnings, p.alertCoverageWarnings(c)...)
	p.addChange(c, before, after)
	return nil
}

// saveSteps returns the requests that save the document. For a workflow, it also frees the parsed nodes,
// to leave memory for the three further times that saving parses the workflow.
func (d *document) saveSteps() ([]step, error) {
	steps, err := d.putSteps(d.fields)
	if err != nil {
		return nil, err
	}
	if d.source != "" {
		steps[0].Body = []byte(d.source)
	}

	if d.kind == kindWorkflow {
		d.root = nil
		d.fields = compact(d.fields)
	}
	return steps, nil
}

// tryInSandbox replaces the stored fields of a resource in the sandbox. It returns an error if the API
// rejects the change, or if the change would overwrite something by accident.
func (p *plan) tryInSandbox(ctx context.Context, c *change, stored, fields *yaml.Node) error {
	oldOwner := p.sandbox.owner(c.ref)
	oldEntry := crontabEntry(p.sandbox.Machine, c.ref)
	// Performing the change checks the caller's permission. Do that first, because the errors below
	// reveal details of the stored resource.
	if err := p.perform(ctx, p.sandbox, c); err != nil {
		return err
	}

	if err := p.checkMayTakeOver(c.ref, oldOwner); err != nil {
		return err
	}
	// A schedule that was imported from a crontab must not replace an unrelated one of the same name.
	newEntry := crontabEntry(p.sandbox.Machine, c.ref)
	if stored != nil && newEntry != "" && newEntry != oldEntry {
		return errImportedNameInUse(c.ref)
	}
	if name := omittedRetention(stored, fields); name != "" {
		return conflictf("omitting %s would reset it, which can delete stored data; add its current value, or set it to null to reset it", name)
	}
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

// addChange appends a change to the plan. In a dry run, it also computes the diff.
func (p *plan) addChange(c *change, before, after *yaml.Node) {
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
	// Drop the diff's header, which ends with the name of the new version.
	_, c.diff, _ = strings.Cut(string(unified), "+++ files\n")
	p.resultBytes += escapedSize(c.diff)
}

var errLockout = job.Errorf(job.Conflict, "lockout", "this change would remove your own admin role").
	WithHint("apply it as another administrator")

// perform makes a change in the sandbox or the cluster, and then records the resource's owner.
func (p *plan) perform(ctx context.Context, target *Target, c *change) error {
	for _, step := range c.steps {
		body, err := target.Send(ctx, p.caller, step.Request)
		httpErr, ok := errors.AsType[*rest.HTTPError](err)
		if ok && step.pointer != "" && len(httpErr.FieldErrors) > 0 { // make the pointers relative to the document
			parent := rest.FieldPath{ParentPointer: step.pointer}
			return rest.InvalidFields(httpErr.Cause.Code, rest.PrefixFieldErrorPointers(parent, httpErr.FieldErrors))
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

	// Check that the caller is still an administrator after a change to an identity. The sandbox comes
	// first, so a plan that would lock the caller out is rejected before it changes the cluster.
	if c.kind == kindIdentity && !access.Resolve(target.Machine, p.caller.Principal.Name).Can(access.Admin, access.Cluster()) {
		return errLockout
	}
	return p.recordOwner(ctx, target, c)
}

// recordOwner adds the changed resource to the request's set, or removes it if it was deleted.
func (p *plan) recordOwner(ctx context.Context, target *Target, c *change) error {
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
		err := p.executeChange(ctx, c)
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

func (p *plan) executeChange(ctx context.Context, c *change) error {
	if c.action == api.ResourceDelete { // the cluster may have changed since the dry run
		if err := p.checkPrunable(ctx, p.cluster, c.ref); err != nil {
			return err
		}
	}
	if err := context.Cause(ctx); err != nil {
		return err
	}

	// Finish the change even if the client disconnects, or the resource could be left outside its set.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeTimeout)
	defer cancel()
	return p.perform(ctx, p.cluster, c)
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
